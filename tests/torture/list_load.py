"""What clients do with lists, alone and in transactions over several ones, which may be in several partitions.
They are written down as `lists` in tests/linear/history.h, and have to be strictly serializable together."""

import time

LISTS = 8  # at a time; few, so that transactions meet
LIST_SECONDS = 2  # after so long come others: reads of long ones cost too much
MOST_STEPS = 5
KEEP_MS = 30_000


def show_elements(reply: list[bytes]) -> str:
    return ",".join(element.decode() for element in reply) or "~"


def names_in(line: str) -> list[str]:
    """The lists of a line of a history; none for other lines."""
    words = line.split(" ")
    return [name for word, name in zip(words, words[1:]) if word in ("append", "read")] if words[0] == "lists" else []


def read_lists(client, who: str, names: list[str]) -> tuple[list[str], dict[str, str]]:
    """Reads each list, as lines, and by name."""
    lines, found = [], {}
    for name in names:
        started = time.monotonic_ns()
        found[name] = show_elements(client("LRANGE", name, 0, -1))
        lines.append(f"lists * {who} {started} {time.monotonic_ns()} ok read {name} = {found[name]}")
    return lines, found


def requests_of(steps: list[tuple]) -> list[tuple]:
    return [("RPUSH", *step) if len(step) == 2 else ("LRANGE", *step, 0, -1) for step in steps]


class ListUser:
    """One client's use of lists, a transaction or a pipeline of them at a time."""

    def __init__(self, recorder, prefix: str, random):
        self.recorder = recorder
        self.prefix = prefix
        self.random = random
        self.appended = 0
        self.asked = 0
        self.began = time.monotonic()

    def step(self) -> None:
        if self.random.random() < 0.15:
            self.pipeline()
            return
        steps = self.choose()
        requests = requests_of(steps)
        if len(requests) == 1 and self.random.random() < 0.7:
            outcome, reply, started, end = self.recorder.exchange(*requests)
            replies = [reply]
        elif self.random.random() < 0.1:
            outcome, replies, started, end = self.recorder.repeat(("MULTI",), self.once(), *requests, ("EXEC",))
        else:
            outcome, replies, started, end = self.recorder.exchange(("MULTI",), *requests, ("EXEC",))
        self.note(steps, outcome, replies, started, end)

    def once(self) -> tuple:
        self.asked += 1
        # The replies have whole lists, and there is memory for so many.
        return ("ONCE", f"{self.recorder.name}-x{self.asked}", "PX", KEEP_MS)

    def pipeline(self) -> None:
        """Those that are answered have to run in their order."""
        transactions = [self.choose() for _ in range(self.random.randrange(2, 8))]
        operations = [[("MULTI",), *([self.once()] if self.random.random() < 0.1 else []), *requests_of(steps), ("EXEC",)] for steps in transactions]
        lengths: dict[str, int] = {}
        for steps, (outcome, replies, started, end) in zip(transactions, self.recorder.exchange_all(operations), strict=True):
            self.note(steps, outcome, replies, started, end)
            if outcome != "ok":
                continue
            for step, reply in zip(steps, replies[-len(steps) :], strict=True):
                before, after = (reply - 1, reply) if len(step) == 2 else (len(reply), len(reply))
                if before < lengths.get(step[0], 0):
                    self.recorder.faults.append(f"{self.recorder.name}: {steps} has overtaken an earlier one of {transactions}")
                lengths[step[0]] = after

    def note(self, steps: list[tuple], outcome: str | None, replies, started: int, end) -> None:
        if outcome is None:
            return
        replies = replies[-len(steps) :] if outcome == "ok" else [None] * len(steps)
        shown = " ".join(map(self.show, steps, replies))
        self.recorder.lines.append(f"lists * {self.recorder.name} {started} {end} {outcome} {shown}")

    def choose(self) -> list[tuple]:
        """What to append to which lists, and which ones to read."""
        number = int((time.monotonic() - self.began) / LIST_SECONDS)
        steps = []
        for _ in range(self.random.choice((1, 2, 2, 3, MOST_STEPS))):
            name = f"{self.prefix}list{self.random.randrange(LISTS)}-{number}"
            if self.random.random() < 0.5:
                self.appended += 1
                steps.append((name, f"{self.recorder.name}-{self.appended}"))
            else:
                steps.append((name,))
        return steps

    @staticmethod
    def show(step: tuple, reply) -> str:
        if len(step) == 2:
            return f"append {step[0]} {step[1]}" + (f" = {reply}" if reply is not None else "")
        return f"read {step[0]}" + (f" = {show_elements(reply)}" if reply is not None else "")
