// Package scratch marks runs whose caller deletes most of them. Such a run gets its hash, verdict
// file and report only if the caller keeps it with Result.MoveTo.
package scratch

import "context"

type key struct{}

// With returns a context whose runs are scratch runs.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Is reports whether the runs of ctx are scratch runs.
func Is(ctx context.Context) bool { return ctx.Value(key{}) != nil }
