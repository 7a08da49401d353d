#!/usr/bin/env python3
"""Vectors with a common offset get a centre for their sketches, and it changes no result from node to node."""

# also under: asan tsan

import random

from backups import restore, take
from distributed_loads import apart
from harness import Client, ReplyError, Server, equal, main, scaled, test, wait_for, working
from nodes import lead_all
from redis_servers import follow
from search_model import Embeddings, calls, floats, info
from shapes import reshape, settled


def centred(c: Client, model: Embeddings) -> Embeddings:
    model.create(c)
    model.change(c, 1500)
    wait_for("each index has a centre", lambda: model.are_centred(c))
    return model


def nearest(c: Client, vectors: list) -> list:
    """Of all keys, the order is the same only if the bounds are."""
    options = ("NOCONTENT", "LIMIT", 0, 30, "DIALECT", 2)
    return [c("FT.SEARCH", metric, "*=>[KNN 30 @v $v]", "PARAMS", 2, "v", floats(one), *options) for metric in Embeddings.METRICS for one in vectors]


@test
def a_centre_lasts_through_splits_crashes_and_backups():
    server = Server(partitions=2, cores=2, rebalance="no")
    model, draw = centred(c := server.client(db=3), Embeddings()), random.Random(random.random())
    with server.client(resp=3) as admin, working(lambda: reshape(admin, draw)):
        for _ in range(scaled(4)):
            model.change(c, 50)
            model.check(c, 2)
    settled(server)
    vectors = [model.draw() for _ in range(20)]
    server.kill()
    restored = Server(restore(take(server.start()), "--partitions", 64)[0])  # too many to sample by themselves
    assert model.are_centred(restored.client(db=3))
    wait_for("both have their sketches", lambda: nearest(restored.client(db=3), vectors) == nearest(server.client(db=3), vectors))
    model.check(restored.client(db=3))


@test
def all_nodes_get_the_centre_with_several_leaders():
    nodes = apart()
    model = centred(nodes[1].client(), Embeddings())
    vectors = [model.draw() for _ in range(20)]
    for each in nodes:
        lead_all(each, 4)
        assert model.are_centred(c := each.client())
        model.check(c)
        if each is nodes[0]:
            expected = nearest(c, vectors)
        equal(nearest(c, vectors), expected)


@test
def the_centre_follows_the_vectors_while_searches_go_on():
    server = Server(partitions=1)
    model = centred(c := server.client(), Embeddings())
    before = calls(c, "cluster|centre")
    model.move(20)
    model.change(c, 6000, names=6000)
    other, vectors = server.client(), [model.draw()]
    with working(lambda: nearest(other, vectors)):
        wait_for("each index has a new centre", lambda: calls(c, "cluster|centre") >= before + 3)
    model.check(c, 1)


@test
def vectors_without_an_offset_get_no_centre():
    c, plain = Server(partitions=1).client(), Embeddings(offset=0)
    plain.create(c)
    plain.change(c, 1500)
    c("SELECT", 1)
    centred(c, Embeddings())  # the indexes of database 0 are asked first
    c("SELECT", 0)
    equal([info(c, metric).get("centred") for metric in plain.METRICS], [None] * 3)


@test
def a_centre_is_a_servers_own_matter():
    source = Server(partitions=1)
    model = centred(c := source.client(), Embeddings())
    assert "unknown subcommand" in c.error("CLUSTER", "CENTRE", "L2", 1, 1, "", "x")
    assert isinstance(c.ask("EVAL", "return redis.call('CLUSTER', 'CENTRE', 'L2', 1, 1, '', 'x')", 0), ReplyError)
    there = follow(Server(partitions=1), source)
    wait_for("the follower has found centres of its own", lambda: model.are_centred(there))
    c("FT.ALTER", "L2", "SCHEMA", "ADD", "more", "TAG")
    model.change(c, 100)
    c("SET", "last", 1)
    wait_for("it has all", lambda: there.ask("GET", "last") == b"1")
    for each in (c, there):
        wait_for("it has its centres", lambda each=each: model.are_centred(each))  # the follower has made the index anew
        model.check(each)
    equal(source.log_text().count("gets a snapshot"), 1)


if __name__ == "__main__":
    main()
