//go:build !unix

package sim

func setStdinNonblocking() error { return nil }

func stopRequested() bool { return false } // the parent kills a child that does not stop
