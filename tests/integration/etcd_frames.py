"""gRPC by hand, for calls that no library would make."""

from placed import varint

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
LARGEST_FRAME = 16384


def frame(kind: int, bits: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + bytes([kind, bits]) + stream.to_bytes(4, "big") + payload


def grpc_message(stream: int, message: bytes, is_last: bool) -> bytes:
    whole = b"\0" + len(message).to_bytes(4, "big") + message
    firsts = range(0, len(whole), LARGEST_FRAME)
    return b"".join(frame(0, is_last and at == firsts[-1], stream, whole[at : at + LARGEST_FRAME]) for at in firsts)


def grpc_call(stream: int, path: str, message: bytes, is_last=True) -> bytes:
    fields = {":method": "POST", ":scheme": "http", ":authority": "a", ":path": path, "content-type": "application/grpc"}
    headers = b"".join(bytes([0, len(name)]) + name.encode() + bytes([len(value)]) + value.encode() for name, value in fields.items())
    return frame(1, 4, stream, headers) + grpc_message(stream, message, is_last)


def cancel(stream: int) -> bytes:
    return frame(3, 0, stream, (8).to_bytes(4, "big"))


def field(number: int, value: int | bytes) -> bytes:
    return varint(number << 3) + varint(value) if isinstance(value, int) else varint(number << 3 | 2) + varint(len(value)) + value
