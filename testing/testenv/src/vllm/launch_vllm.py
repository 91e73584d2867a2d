#!/usr/bin/env python3
"""Starts vLLM, after making NIXL, which transfers the KV cache, fit a machine without GPUs."""

import ctypes
import sys
import sysconfig


def prepare_nixl():
    # NIXL and PyTorch each bring a protobuf library. Python crashes unless NIXL's is loaded first.
    ctypes.CDLL(sysconfig.get_path("purelib") + "/.nixl_cu12.mesonpy.libs/libnixl.so")
    from nixl._bindings import nixlAgentConfig as config

    # vLLM lets NIXL's progress thread poll without a pause, which would take a core per engine.
    delay = config.pthrDelay
    config.pthrDelay = property(delay.fget, lambda self, _: delay.fset(self, 100_000))


if __name__ == "__main__":
    if any("NixlConnector" in argument for argument in sys.argv):
        prepare_nixl()
    from vllm.entrypoints.cli.main import main

    main()
