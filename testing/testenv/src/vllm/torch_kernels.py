"""A vLLM plugin with plain PyTorch versions of the CPU kernels that the official wheel lacks.

This is a test fixture for causal decoders. It patches internals of the pinned vLLM version.
"""

import time

import torch


def map_slots(starts, positions, tables, slots, block):
    bounds = starts.tolist()
    for table, first, end in zip(tables, bounds, bounds[1:]):
        at = positions[first:end]
        slots[first:end] = table[at // block] * block + at % block


def store(key, value, keys, values, slots, *_, **__):
    block = keys.shape[2]
    keys[slots // block, :, slots % block] = key[: len(slots)]
    values[slots // block, :, slots % block] = value[: len(slots)]


def attend(*, query, key_cache, value_cache, output, query_start_loc, seq_lens, scale, block_table, **_):
    bounds = query_start_loc.tolist()
    for table, length, first, end in zip(block_table, seq_lens.tolist(), bounds, bounds[1:]):
        used = table[: -(-length // key_cache.shape[2])]
        k, v = (c[used].transpose(0, 1).flatten(1, 2)[:, :length] for c in (key_cache, value_cache))
        mask = torch.ones(end - first, length, dtype=torch.bool).tril(length - (end - first))
        output[first:end] = torch.nn.functional.scaled_dot_product_attention(
            query[first:end].transpose(0, 1), k, v, mask, scale=scale, enable_gqa=True
        ).transpose(0, 1)


def skip_experts(_self, hidden_states, *_, **__):
    # The weights are random anyway. The pause makes a response last without occupying a core.
    time.sleep(0.1)
    return hidden_states


def gather_rows(self, tensors, _dim, sizes):
    rank = self.rank_in_group
    padding = (0, 0, sum(sizes[:rank]), sum(sizes[rank + 1 :]))
    return [self.all_reduce(torch.nn.functional.pad(rows, padding)) for rows in tensors]


def scatter_sums(self, rows, _dim, sizes):
    return self.all_reduce(rows.clone()).split(sizes)[self.rank_in_group]


def start_worker(_nodes):
    from vllm.distributed.device_communicators.cpu_communicator import CpuCommunicator
    from vllm.model_executor.layers.fused_moe.experts.cpu_moe import CPUUnquantizedExperts
    from vllm.v1.worker.cpu_model_runner import CPUModelRunner

    # Eager mode skips the warm-up, which allocates the input buffers of later pipeline stages.
    CPUModelRunner.warming_up_model = CPUModelRunner.profile_run

    CPUUnquantizedExperts.process_weights_after_loading = lambda *_: None
    CPUUnquantizedExperts.apply = skip_experts
    # These still exchange the tokens of each step, so no rank can answer without the others.
    CpuCommunicator.all_gatherv = gather_rows
    CpuCommunicator.reduce_scatterv = scatter_sums


def register():
    from vllm import _custom_ops as ops, envs
    from vllm.platforms.cpu import CpuPlatform

    # With NIXL, every engine would otherwise bind itself to the same core.
    CpuPlatform.discover_numa_topology = classmethod(lambda _: [])

    # Forking imports vLLM once per pod instead of once per process.
    envs.VLLM_WORKER_MULTIPROC_METHOD = "fork"

    torch.ops._C.init_cpu_memory_env = start_worker
    torch.ops._C.silu_and_mul = None  # looked up, but not called with custom_ops=none
    torch.ops._C.compute_slot_mapping_kernel_impl = map_slots
    ops.cpu_attn_get_scheduler_metadata = lambda **_: None
    ops.cpu_attn_reshape_and_cache = store
    ops.cpu_attention_with_kv_cache = attend
