"""The code of docs/workflows.md in the real frameworks, with a bank that books every request.

Each `in_*` module is a program. With the argument "work", it is the worker, which the test stops or kills. With "call",
it is the client that asks for the order, if the framework has one. All processes share their working directory.
"""
