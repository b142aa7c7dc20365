"""A plain unary gRPC echo server, against which the SDK's processor time is measured."""

import argparse
from concurrent.futures import ThreadPoolExecutor

import grpc

from smrcloud._generated.application_pb2 import Entry


def echo(request: Entry, _: grpc.ServicerContext) -> Entry:
    return request


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("socket", help="the path of the Unix socket to listen on")
    socket = parser.parse_args().socket

    methods = {"Echo": grpc.unary_unary_rpc_method_handler(echo, Entry.FromString, Entry.SerializeToString)}
    service = grpc.method_handlers_generic_handler("smrcloud.bench.Echo", methods)
    server = grpc.server(ThreadPoolExecutor(), [service])
    server.add_insecure_port(f"unix:{socket}")
    server.start()
    server.wait_for_termination()


if __name__ == "__main__":
    main()
