"""Histories that cache_rules.py has to reject or to accept."""


def elections_of(key: str) -> list[int]:
    return [100] if key == "k" else []


WRONG = {  # by what they are rejected for
    "an old value": {
        "behind a SET": "k a 1 2 ok set x; k a 3 4 ok set y; k b 5 6 ok get x",
        "behind a DEL": "k a 1 2 ok set x; k a 3 4 ok del; k b 5 6 ok get x",
        "behind its loss": "k a 1 2 ok set x; k b 3 4 ok get ~; k b 5 6 ok get x",
        "behind the loss of a newer one": "k a 1 2 ok set x; k a 3 4 ok set y; k b 5 6 ok get ~; k b 7 8 ok get x",
        "behind a read of a write in doubt": "k a 1 2 ok set x; k a 3 - doubt set y; k b 4 5 ok get y; k b 6 7 ok get x",
        "behind a read of a slow write": "k a 1 2 ok set x; k a 3 9 ok set y; k b 4 5 ok get y; k b 6 7 ok get x",
        "that was in doubt, and read": "k a 1 - doubt set x; k b 2 3 ok get x; k b 4 5 ok del; k b 6 7 ok get x",
        "behind a write in doubt that a slow read saw": "k a 1 2 ok set x; k b 1 6 ok get y; k a 5 - doubt set y; k c 7 8 ok get x",
        "of two writes at once": "k a 1 4 ok set x; k b 2 3 ok set y; k c 5 6 ok get x; k c 7 8 ok get y",
        "behind one that isn't the first": "k a 1 2 ok del; k a 3 4 ok set x; k a 5 6 ok del; k b 7 8 ok get x",
        "that was repeated without an election": "k a 1 9 ok set x; k b 2 3 ok get x; k b 4 5 ok del; k b 7 8 ok get x",
        "that was answered before an election": "k a 91 92 ok set x; k b 93 94 ok del; k b 101 102 ok get x",
        "that was repeated in another partition": "l a 91 109 ok set x; l b 92 93 ok get x; l b 94 95 ok del; l b 101 102 ok get x",
        "that was repeated twice": "k a 91 109 ok set x; k b 101 102 ok get x; k b 103 104 ok del; k b 105 106 ok get x",
        "of a transaction that was repeated": "k a 91 109 ok set x s; k b 92 93 ok get x; k b 94 95 ok del; k b 101 102 ok get x",
        "beside a slow read": "k a 1 3 ok set x; k c 2 4 ok get ~; k a 5 6 ok del; k b 7 8 ok get x",
    },
    "nobody wrote it": {
        "at all": "k b 1 2 ok get x",
        "to this key": "l a 1 2 ok set x; k b 3 4 ok get x",
        "yet": "k b 1 2 ok get x; k a 3 4 ok set x",
        "but in a request that failed": "k a 1 4 failed set x; k b 2 3 ok get x",
    },
    "was read, but is not on disk": {
        "at all": "k a 1 - doubt set x s; k b 2 3 ok get x; s n 8 9 ok members",
        "in one set": "k a 1 - doubt set x s t; k b 2 3 ok get x; s n 8 9 ok members x; t n 8 9 ok members",
        "at one node": "k a 1 - doubt set x s; k b 2 3 ok get x; s n 6 7 ok members x; s m 8 9 ok members",
    },
    "was acknowledged, but is not on disk": {"unread": "k a 1 2 ok set x s; s n 8 9 ok members"},
    "has failed, but is on disk": {"in one set": "k a 1 2 failed set x s t; s n 8 9 ok members x; t n 8 9 ok members"},
    "is on disk in part": {"unread": "k a 1 - doubt set x s t; s n 8 9 ok members x; t n 8 9 ok members"},
    "void: ": {
        "no reads": "k a 1 2 ok set x s; s n 8 9 ok members x",
        "one of eleven finds something": "k a 1 2 ok set x s; k b 3 4 ok get x; s n 8 9 ok members x" + "; k b 5 6 ok get ~" * 10,
        "no transaction is seen": "k a 1 2 ok set x; k b 3 4 ok get x",
    },
}

NOT_VOID = "other a 1 2 ok set v done; other b 3 4 ok get v; done n 8 9 ok members v"
RIGHT = {  # each together with NOT_VOID
    "lost, and written again": "k a 1 2 ok set x; k b 3 4 ok get ~; k a 5 6 ok set y; k b 7 8 ok get y",
    "a read that began before the answer": "k a 1 2 ok set x; k a 3 5 ok set y; k b 4 6 ok get x",
    "a read that began with the answer": "k a 1 2 ok set x; k a 3 4 ok del; k b 4 5 ok get x",
    "nothing before a slow write": "k a 1 6 ok set x; k b 2 3 ok get ~; k b 4 5 ok get x",
    "a slow read that finds nothing": "k a 1 2 ok set x; k b 3 8 ok get ~; k c 5 6 ok get x",
    "the first of two writes at once wins": "k a 1 3 ok set x; k b 2 4 ok set y; k c 5 6 ok get x",
    "a write in doubt comes late": "k a 1 - doubt set x; k a 2 3 ok set y; k a 4 5 ok del; k b 6 7 ok get x",
    "changes that didn't happen": "k a 1 2 ok set x; k a 3 4 failed del; k b 3 - doubt set y; k c 3 - doubt del; k a 5 6 ok get x",
    "another key is deleted": "k a 1 2 ok set x; l a 3 4 ok del; k b 5 6 ok get x",
    "the part in memory is lost alone": "k a 1 2 ok set x s; k b 3 4 ok get ~; s n 8 9 ok members x",
    "transactions in doubt": "k a 1 - doubt set x s t; k b 1 - doubt set y s t; s n 8 9 ok members x; t n 8 9 ok members x",
    "a write is repeated after an election": "k a 91 109 ok set x; k b 92 93 ok get x; k b 94 95 ok set y; k b 101 102 ok get x",
    "a transaction that failed": "k a 1 2 failed set x s; s n 8 9 ok members",
}
