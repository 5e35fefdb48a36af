// Package pinned marks the ops that are worthless unless they reach the node in Op.Node, such as those
// of a script. A client then looks for that node even if the cluster no longer lists it. The load's
// ops are not worth that search.
package pinned

import "context"

type contextKey struct{}

// With returns a context for a pinned op.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, contextKey{}, true) }

// Is reports whether ctx belongs to a pinned op.
func Is(ctx context.Context) bool { return ctx.Value(contextKey{}) != nil }
