"""Random changes of JSON documents, beside what they do to Python's lists and dictionaries."""

import copy
import json
import random

from harness import Client, equal

NAMES = ["a", "b", "", "é", 'q"', "\\", "]", "x.y", "\n\x01", "n" * 2500]
SCALARS = [None, True, False, 0, -7, 2**62, 2.5, -1.0, "", "[{,", '\\"', "\t€😀", "s" * 300]


def text(value) -> bytes:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()


def some_name() -> str:
    return random.choice(NAMES) if random.random() < 0.3 else f"name{random.randrange(300)}"


def some_value(budget: int):
    """With about so many values in it. From some dozens on, the server cuts it into runs."""
    if budget <= 1:
        return "long" * 700 if random.random() < 0.01 else random.choice(SCALARS)
    count = random.choice([0, 1, 3, 3, budget // 4, budget])
    children = [some_value((budget - 1) // count) for _ in range(count)]
    return children if random.random() < 0.5 else {some_name(): child for child in children}


def steps_of(value) -> list:
    return list(value) if isinstance(value, dict) else list(range(len(value))) if isinstance(value, list) else []


def merged(target, patch):
    if not isinstance(patch, dict):
        return copy.deepcopy(patch)
    result = dict(target) if isinstance(target, dict) else {}
    for name, value in patch.items():
        if value is None:
            result.pop(name, None)
        else:
            result[name] = merged(result.get(name), value)
    return result


class Documents:
    def __init__(self, keys: list[str]):
        self.keys = keys
        self.values = {}

    def some_places(self, key: str) -> tuple[str, object, list]:
        """A path, and the container with the steps to the values that it selects."""
        path, parent, step = "$", self.values, key
        while (steps := steps_of(parent[step])) and random.random() < (0.9 if path == "$" else 0.45):
            parent, step = parent[step], random.choice(steps)
            if random.random() < 0.1:
                chosen = random.sample(steps, min(4, len(steps)))
                return path + json.dumps(chosen), parent, chosen
            path += json.dumps([step - len(parent) if isinstance(step, int) and step % 2 else step])
        return path, parent, [step]

    def change(self) -> tuple[tuple, object]:
        """Changes the model; the request that does the same, and its reply."""
        key, other = random.sample(self.keys, 2)
        if key not in self.values or random.random() < 0.005:
            self.values[key] = {name: some_value(random.choice([3, 150])) for name in "abcd"}
            return ("JSON.SET", key, "$", json.dumps(self.values[key], indent=1)), "OK"
        if random.random() < 0.02:
            self.values[other] = copy.deepcopy(self.values[key])
            if random.random() < 0.5:
                return ("COPY", key, other, "REPLACE"), 1
            del self.values[key]
            return ("RENAME", key, other), "OK"
        path, parent, steps = self.some_places(key)
        first, fresh = parent[steps[0]], some_value(random.choice([1, 1, 4, 100]))
        choice = random.random() if path != "$" else 1
        if choice < 0.12:
            for step in sorted(steps, reverse=True):
                del parent[step]
            return ("JSON.DEL", key, path), len(steps)
        if choice < 0.25 or first is None:
            for step in steps:
                parent[step] = copy.deepcopy(fresh)
            return ("JSON.SET", key, path, json.dumps(fresh)), "OK"
        if choice < 0.35:
            return ("JSON.GET", key, path), text([parent[step] for step in steps])
        if isinstance(first, dict):
            patch = {random.choice([*first, "a"]): random.choice([None, {"a": None, "b": 1}]), some_name(): fresh}
            for step in steps:
                parent[step] = merged(parent[step], patch)
            return ("JSON.MERGE", key, path, json.dumps(patch)), "OK"
        (name, *words), kinds, edit = self.edit_for(first, fresh, len(steps) == 1)
        replies = [None] * len(steps)
        for i, step in enumerate(steps):
            if type(parent[step]) in kinds:
                parent[step], replies[i] = copy.deepcopy(edit(parent[step]))
        return (f"JSON.{name}", key, path, *words), text(replies) if name == "NUMINCRBY" else replies

    @staticmethod
    def edit_for(value, fresh, is_alone: bool) -> tuple:
        """A command, the kinds that it changes, and a function from a value to the new one and the reply."""
        if isinstance(value, bool):
            return ("TOGGLE",), [bool], lambda v: (not v, int(not v))
        if isinstance(value, str):
            return ("STRAPPEND", '"\\u00e9\\\\"'), [str], lambda v: (v + "é\\", len(v.encode()) + 3)
        if not isinstance(value, list):
            return ("NUMINCRBY", 3), [int, float], lambda v: (v + 3, v + 3)
        at = random.randint(0, len(value)) if is_alone else 0
        start, stop, two = at // 4, len(value) - at // 3, (json.dumps(fresh), 1)
        edits = [
            (("ARRAPPEND", *two), lambda v: ([*v, fresh, 1], len(v) + 2)),
            (("ARRINSERT", at, *two), lambda v: ([*v[:at], fresh, 1, *v[at:]], len(v) + 2)),
            (("ARRPOP", at), lambda v: (v, text(v.pop(min(at, len(v) - 1))) if v else None)),
            (("ARRTRIM", start, stop), lambda v: (v[start : stop + 1], len(v[start : stop + 1]))),
        ]
        words, edit = random.choice(edits)
        return words, [list], edit

    def run(self, client: Client, count: int) -> None:
        for _ in range(0, count, 20):
            changes = [self.change() for _ in range(20)]
            for (request, expected), reply in zip(changes, client.pipeline([request for request, _ in changes])):
                equal(reply, expected, str(request)[:300])

    def check(self, client: Client) -> None:
        for key in self.keys:
            equal(client("JSON.GET", key), text(self.values[key]) if key in self.values else None, key)
