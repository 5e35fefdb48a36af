package reference

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
)

func TestShortestSendTimeout(t *testing.T) {
	for hurry, want := range map[string]time.Duration{
		"": 5 * time.Second, "never": 5 * time.Second, "600ms": 200 * time.Millisecond, "4s": 4 * time.Second, "1m": 5 * time.Second,
	} {
		require.Equal(t, want, shortestSendTimeout(target.Config{Options: map[string]string{"hurry": hurry}}), hurry)
	}
}
