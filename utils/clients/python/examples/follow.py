"""Prints the keys of a history and then their changes, a line of JSON for each revision.

    python3 follow.py PREFIX [REVISION]     with the last revision that it has printed, it goes on from there
"""

import json
import sys

from holdfast import Client, History

if __name__ == "__main__":
    history = History(sys.argv[1], client=Client(decode_responses=True))
    for update in history.follow(int(sys.argv[2]) if len(sys.argv) > 2 else None):
        keys = {entry.key: entry.value for entry in update.entries}
        print(json.dumps({"revision": update.revision, "reset": update.reset, "keys": keys}), flush=True)
