//go:build !linux

package egress

// Start calls start. Only Linux can restrict its command.
func (g *Guard) Start(start func() error, _ func(error)) error { return start() }
