"""Holdfast from Python: requests that are done once, locks, sequences, histories and change logs."""

from .changes import Change, ChangeLog, ChangesLost
from .client import Changed, Client, HoldfastError, NotDone, Unknown
from .history import Cache, Entry, Gone, History, Page, Update
from .locks import Held, Lock, LockLost

__all__ = [
    "Cache",
    "Change",
    "ChangeLog",
    "Changed",
    "ChangesLost",
    "Client",
    "Entry",
    "Gone",
    "Held",
    "History",
    "HoldfastError",
    "Lock",
    "LockLost",
    "NotDone",
    "Page",
    "Unknown",
    "Update",
]
