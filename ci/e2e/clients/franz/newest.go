//go:build newest

package main

import "github.com/twmb/franz-go/pkg/kgo"

// kip848 returns the option for the protocol of KIP-848.
func kip848() kgo.Opt { return kgo.ServerSideBalancer() }
