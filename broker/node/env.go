package node

import (
	crand "crypto/rand"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/internal/vfs"
)

// reserveBytes is the space that a node keeps for itself, for what it has to write on a full disk.
// See vfs.Reserve.
const reserveBytes = 8 << 20

// OSEnv returns the real machine: the directory dir (created if missing), the network, and a random
// source with a random seed. Of the files that the process may open, clients get a quarter for
// their connections, and the logs half.
func OSEnv(dir string, logger *slog.Logger) (Env, error) {
	fsys, err := vfs.OS(dir)
	if err != nil {
		return Env{}, err
	}
	reserve, err := vfs.NewReserve(fsys, dir, reserveBytes, func(full error) {
		if full != nil {
			logger.Error("no space left: rejecting writes until space is freed; reads and deletions still work", "why", full)
			return
		}
		logger.Info("disk space is available again: accepting writes", "data", dir)
	})
	if err != nil {
		return Env{}, err
	}
	var seed [32]byte
	if _, err := crand.Read(seed[:]); err != nil {
		return Env{}, fmt.Errorf("generate a random seed: %w", err)
	}
	dialer := &net.Dialer{}
	return Env{
		FS: reserve, Listen: net.Listen, Dial: dialer.DialContext, Rand: rand.New(rand.NewChaCha8(seed)), Logger: logger,
		Connections: min(kafka.DefaultMaxConnections, max(1, vfs.MostFiles()/4)),
	}, nil
}
