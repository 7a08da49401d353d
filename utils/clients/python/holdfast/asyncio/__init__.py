"""Calls, locks and queues for asyncio. They do what those of `holdfast` do, and raise the same errors."""

from .client import Client
from .jobs import Job, Queue
from .locks import Held, Lock

__all__ = ["Client", "Held", "Job", "Lock", "Queue"]
