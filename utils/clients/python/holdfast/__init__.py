"""Holdfast from Python: requests that are done once, locks, job queues, sequences, histories and change logs."""

from .changes import Change, ChangeLog, ChangesLost
from .client import Client
from .errors import Changed, CommandFailed, HoldfastError, JobLost, LockLost, NotDone, Unknown
from .history import Cache, Entry, Gone, History, Page, Update
from .jobs import Job, Queue
from .locks import Held, Lock

__all__ = [
    "Cache",
    "Change",
    "ChangeLog",
    "Changed",
    "ChangesLost",
    "Client",
    "CommandFailed",
    "Entry",
    "Gone",
    "Held",
    "History",
    "HoldfastError",
    "Job",
    "JobLost",
    "Lock",
    "LockLost",
    "NotDone",
    "Page",
    "Queue",
    "Unknown",
    "Update",
]
