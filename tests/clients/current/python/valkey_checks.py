"""The programs of libraries that were made for Valkey Search: valkey_checks.py LIBRARY.

They get $NODES and $KIND, as libraries.py describes. The embeddings are made up.
"""

import asyncio
import json
import os
import struct
import sys
import tempfile

NODES = [(host, int(port)) for host, port in (node.split(":") for node in os.environ["NODES"].split(","))]
IS_CLUSTER = os.environ["KIND"] == "cluster"
TIMEOUT_MS = 60_000  # the default of 250 is too short for a busy machine
ITEMS = [("red", 1, [1.0, 0.0]), ("blue", 2, [0.0, 1.0]), ("blue", 3, [0.6, 0.8])]
EITHER = "@color:{red} | @color:{blue} @size:[2 2]"  # two items in dialect 2, one in dialect 1


def equal(actual, expected) -> None:
    assert actual == expected, f"expected {expected!r}, got {actual!r}"


def glide_settings(glide):
    """The class of client, and its configuration."""
    addresses = [glide.NodeAddress(*node) for node in NODES]
    login = glide.ServerCredentials("secret", os.environ["USER_NAME"]) if "USER_NAME" in os.environ else None
    if IS_CLUSTER:
        return glide.GlideClusterClient, glide.GlideClusterClientConfiguration(addresses, credentials=login, request_timeout=TIMEOUT_MS)
    return glide.GlideClient, glide.GlideClientConfiguration(addresses, credentials=login, request_timeout=TIMEOUT_MS)


def glide_definition(glide) -> tuple:
    """The fields and the options of an index, with the words that only Valkey has."""
    space = glide.VectorFieldAttributesHnsw(2, glide.DistanceMetricType.L2, glide.VectorType.FLOAT32)
    fields = [
        glide.TagField("$.color", "color", sortable=True),
        glide.NumericField("$.size", "size"),
        glide.TextField("$.note", "note", nosuffixtrie=True),
        glide.VectorField("$.place", glide.VectorAlgorithm.HNSW, space, "place", sortable=True),
    ]
    return fields, glide.FtCreateOptions(glide.DataType.JSON, ["item:"], minstemsize=4, withoffsets=True, nostopwords=True)


def document(color: str, size: int, place: list) -> str:
    return json.dumps({"color": color, "size": size, "note": f"the {color} one", "place": str(place)})


def glide_sync() -> None:
    import glide_sync as glide
    from glide_sync import ft, glide_json

    kind, settings = glide_settings(glide)
    client = kind.create(settings)
    equal(ft.create(client, "items", *glide_definition(glide)), "OK")
    for i, item in enumerate(ITEMS):
        glide_json.set(client, f"item:{i}", "$", document(*item))
    equal(glide_json.debug_fields(client, "item:0"), 4)

    size = [glide.ReturnField("size")]
    options = glide.FtSearchOptions(size, shard_scope=glide.ShardScope.SOMESHARDS, consistency=glide.ConsistencyMode.CONSISTENT)
    equal(ft.search(client, "items", EITHER, options), [2, {b"item:0": {b"size": b"1"}, b"item:1": {b"size": b"2"}}])
    equal(ft.search(client, "items", "@note:the", glide.FtSearchOptions(nocontent=True))[0], 3)
    equal(ft.search(client, "items", "@color:{green}", None), [0])
    near = glide.FtSearchOptions(size, params={"place": struct.pack("<2f", 0, 1)})
    equal(list(ft.search(client, "items", "*=>[KNN 2 @place $place]", near)[1]), [b"item:1", b"item:2"])

    groups = glide.FtAggregateGroupBy(["@color"], [glide.FtAggregateReducer("COUNT", [], "count")])
    rows = ft.aggregate(client, "items", "*", glide.FtAggregateOptions(loadFields=["@color"], clauses=[groups]))
    equal({row[b"color"]: row[b"count"] for row in rows}, {b"red": b"1", b"blue": b"2"})
    by_nothing = glide.FtAggregateOptions(loadFields=["$.absent"], clauses=[glide.FtAggregateGroupBy(["@$.absent"], [])])
    equal(ft.aggregate(client, "items", "*", by_nothing), [{b"$.absent": None}])  # RESP2's null
    paged = glide.FtAggregateOptions(loadFields=["@size"], with_cursor=glide.FtWithCursor(count=2))
    first, cursor = ft.aggregate(client, "items", "*", paged)
    second, end = ft.cursor_read(client, "items", cursor)
    equal((sorted(row[b"size"] for row in first + second), end), ([b"1", b"2", b"3"], 0))

    for scope in (None, glide.InfoScope.LOCAL, glide.InfoScope.CLUSTER):
        info = ft.info(client, "items", scope)
        equal((info[b"num_docs"], info[b"state"]), (3, b"ready"))
    if not IS_CLUSTER:  # that class can't read the set, which other programs rely on
        equal(ft.list(client), {b"items"})

    batch = glide.ClusterBatch(is_atomic=True) if IS_CLUSTER else glide.Batch(is_atomic=True)
    batch.custom_command(["FT.SEARCH", "items", "@color:{red}", "RETURN", "1", "size"])
    equal(client.exec(batch, raise_on_error=True), [[1, {b"item:0": {b"size": b"1"}}]])
    equal(ft.dropindex(client, "items"), "OK")
    client.close()


def glide_asyncio() -> None:
    import glide
    from glide import ft, glide_json

    async def check() -> None:
        kind, settings = glide_settings(glide)
        client = await kind.create(settings)
        equal(await ft.create(client, "items", *glide_definition(glide)), "OK")
        await asyncio.gather(*(glide_json.set(client, f"item:{i}", "$", document(*item)) for i, item in enumerate(ITEMS)))
        found, rows, info = await asyncio.gather(
            ft.search(client, "items", EITHER, glide.FtSearchOptions([glide.ReturnField("size")])),
            ft.aggregate(client, "items", "@color:{red}", glide.FtAggregateOptions(loadFields=["@size"])),
            ft.info(client, "items"),
        )
        equal(found, [2, {b"item:0": {b"size": b"1"}, b"item:1": {b"size": b"2"}}])
        equal((rows, info[b"num_docs"]), ([{b"size": b"1"}], 3))
        await client.close()

    asyncio.run(check())


def haystack_store() -> None:
    from haystack import Document
    from haystack_integrations.components.retrievers.valkey import ValkeyEmbeddingRetriever
    from haystack_integrations.document_stores.valkey import ValkeyDocumentStore

    fields = {"color": str, "size": int}
    store = ValkeyDocumentStore(NODES, cluster_mode=IS_CLUSTER, request_timeout=TIMEOUT_MS, embedding_dim=2, metadata_fields=fields)
    documents = [Document(id=str(size), content=color, embedding=place, meta={"color": color, "size": size}) for color, size, place in ITEMS]
    equal((store.write_documents(documents[:2]), store.write_documents(documents[2:]), store.count_documents()), (2, 1, 3))

    blue = {"field": "meta.color", "operator": "==", "value": "blue"}
    large = {"field": "meta.size", "operator": ">", "value": 2}
    equal(sorted(one.id for one in store.filter_documents({"operator": "AND", "conditions": [blue]})), ["2", "3"])
    equal([one.id for one in store.filter_documents({"operator": "AND", "conditions": [blue, large]})], ["3"])
    retriever = ValkeyEmbeddingRetriever(document_store=store, top_k=2)
    equal([one.id for one in retriever.run([1.0, 0.1])["documents"]], ["1", "3"])
    equal([one.id for one in retriever.run([1.0, 0.1], {"operator": "AND", "conditions": [blue]})["documents"]], ["3", "2"])

    store.delete_documents(["1"])
    equal(store.count_documents(), 2)
    store.delete_all_documents()
    equal(store.count_documents(), 0)
    store.close()


def mem0_store() -> None:
    from mem0.vector_stores.valkey import ValkeyDB

    def connect() -> ValkeyDB:
        return ValkeyDB("valkey://{}:{}".format(*NODES[0]), "memories", 2, cluster_mode=IS_CLUSTER)

    payloads = [{"data": f"likes {color}", "user_id": color} for color, _, _ in ITEMS]
    connect().insert([place for _, _, place in ITEMS], payloads, ["1", "2", "3"])
    store = connect()  # finds the index
    equal([one.id for one in store.search("", [1.0, 0.1], 2)], ["1", "3"])
    equal([one.id for one in store.search("", [1.0, 0.1], 5, {"user_id": "blue"})], ["3", "2"])
    equal([one.id for one in store.list({"user_id": "red"})[0]], ["1"])

    store.update("2", [1.0, 0.1], {"data": "likes green", "user_id": "blue"})
    store.delete("1")
    equal([(one.id, one.payload["data"]) for one in store.search("", [1.0, 0.1], 1)], [("2", "likes green")])
    equal((store.reset(), store.col_info()["index_name"]), (True, "memories"))


with tempfile.TemporaryDirectory() as folder:
    # Both frameworks would report their use, and mem0 would write to the home directory.
    os.environ |= {"HAYSTACK_TELEMETRY_ENABLED": "false", "MEM0_TELEMETRY": "false", "MEM0_DIR": folder}
    {"glide": glide_sync, "glide_asyncio": glide_asyncio, "haystack": haystack_store, "mem0": mem0_store}[sys.argv[1]]()
