//go:build !newest

package main

import "github.com/twmb/franz-go/pkg/kgo"

// kip848 returns nil: version 1.18 has no option for the protocol of KIP-848.
func kip848() kgo.Opt { return nil }
