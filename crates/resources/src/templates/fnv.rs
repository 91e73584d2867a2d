//! The 32-bit Fowler-Noll-Vo hashes that the upstream controller (kubernetes-sigs/lws) uses in
//! object names. The `fnv` crate is 64-bit only.

const OFFSET_BASIS: u32 = 0x811c_9dc5;
const PRIME: u32 = 0x0100_0193;

/// Computes FNV-1, which names ControllerRevisions.
pub(crate) fn fnv_1(bytes: &[u8]) -> u32 {
    bytes.iter().fold(OFFSET_BASIS, |hash, byte| {
        hash.wrapping_mul(PRIME) ^ u32::from(*byte)
    })
}

/// Computes FNV-1a, which names the Workloads of gang scheduling.
pub fn fnv_1a(bytes: &[u8]) -> u32 {
    bytes.iter().fold(OFFSET_BASIS, |hash, byte| {
        (hash ^ u32::from(*byte)).wrapping_mul(PRIME)
    })
}
