"""The part of search_model.py for the fields w (TEXT WEIGHT 2) and x (TEXT NOSTEM)."""

import fnmatch
import functools
import math
import random
import re

STEMS = {"walks": "walk", "walking": "walk", "running": "run", "rivers": "river"}
VOCABULARY = [*STEMS, "walk", "talk", "run", "river", "café", "cafe", "x_1", "p\\-q"]
WEIGHTS = {"w": 2, "x": 1}


def draw_text() -> str:
    words = random.choices([*VOCABULARY, "the", "of"], k=random.randint(0, 8))
    return "".join(random.choice([word, word.upper()]) + random.choice([" ", ", ", "-", "\n"]) for word in words)


@functools.cache
def words_of(text: str) -> list[str]:
    return [word.replace("\\", "") for word in re.findall(r"(?:\w|\\.)+", text.lower()) if word not in ("the", "of")]


@functools.cache
def edits(a: str, b: str) -> int:
    return min(edits(a[1:], b) + 1, edits(a, b[1:]) + 1, edits(a[1:], b[1:]) + (a[0] != b[0])) if a and b else len(a + b)


def term() -> tuple:
    """Its text, and a test of a word in a field."""
    written, most = random.choice(VOCABULARY), random.randint(1, 3)
    word = words_of(written)[0]
    text, holds = random.choice(
        [
            *[(written, lambda one, field: one == word or (field == "w" and STEMS.get(one, one) == STEMS.get(word, word)))] * 3,
            (f'"{written.upper()}"', lambda one, _: one == word),
            (f"{word[0]}*", lambda one, _: one[0] == word[0]),
            (f"*{word[-1]}", lambda one, _: one[-1] == word[-1]),
            (f"w'?a*{word[-1]}'", lambda one, _: fnmatch.fnmatchcase(one, f"?a*{word[-1]}")),
            ("%" * most + written + "%" * most, lambda one, _: edits(one, word) <= most),
        ]
    )
    scope = random.choice(["", "", "@w:", "@x:", "@x|w:"])
    return scope + text, lambda one, field: (not scope or field in scope) and holds(one, field)


def places(fields: dict, holds) -> list[tuple]:
    """The field and the place of each word that a term finds."""
    found, at = [], 0
    for field in WEIGHTS:
        for number, text in enumerate(fields.get(field, ())):
            at += 100 if number else 1
            found += [(field, place) for place, word in enumerate(words_of(text), at) if holds(word, field)]
            at += len(words_of(text))
    return found


def text_condition() -> tuple:
    (a, in_a), (b, in_b), (first, second), slop = term(), term(), random.choices(VOCABULARY, k=2), random.randrange(3)

    def gaps(fields: dict, left, right) -> list[int]:
        return [y[1] - x[1] for x in places(fields, left) for y in places(fields, right)]

    return random.choice(
        [
            (a, lambda fields: bool(places(fields, in_a))),
            (f'"{first} the {second}"', lambda fields: 1 in gaps(fields, lambda one, _: one in words_of(first), lambda one, _: one in words_of(second))),
            (f"(({a} {b})=>{{$slop: {slop}}})", lambda fields: any(abs(gap) <= slop + 1 for gap in gaps(fields, in_a, in_b))),
            (f"(({a} of {b})=>{{$slop: {slop}; $inorder: true}})", lambda fields: any(0 < gap <= slop + 1 for gap in gaps(fields, in_a, in_b))),
        ]
    )


def bm25(keys: dict, holds, weight: int) -> dict:
    """A term's score in each key. The operations are in the server's order, so that all digits are equal."""
    counts = {key: sum(WEIGHTS[place[0]] for place in places(fields, holds)) for key, fields in keys.items()}
    having = sum(map(bool, counts.values()))
    if not having:
        return counts
    w, x = ({key: WEIGHTS[field] * sum(len(words_of(text)) for text in fields.get(field, ())) for key, fields in keys.items()} for field in WEIGHTS)
    mean = sum(w.values()) / len(keys) + sum(x.values()) / len(keys)
    rarity = math.log(1 + (len(keys) - having + 0.5) / (having + 0.5))
    return {key: weight * rarity * (count * 2.2 / (count + 1.2 * (0.25 + 0.75 * ((w[key] + x[key]) / mean)))) for key, count in counts.items()}
