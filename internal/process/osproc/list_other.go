//go:build !linux && !darwin

package osproc

// Group returns nil, because processes cannot be listed on this platform.
func Group(int) []Process { return nil }
