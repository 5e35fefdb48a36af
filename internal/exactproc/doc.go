package exactproc

// Why the ordinary runtime is steered from outside: a modified runtime would need work for every
// release of Go, and nodes compiled to WebAssembly are ten times slower. The price is that it works
// only on Linux. The tests fail if a new Go takes its seed from elsewhere, or starts its threads in
// another order.
