package vfs

// Why the directory is flat: the simulated disk can then model exactly which directory entries
// survive a power loss. Logs that share a directory have prefixes in their names.
