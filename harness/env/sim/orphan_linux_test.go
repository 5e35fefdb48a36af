package sim

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/process/osproc"
)

// A parent that is killed cannot stop its simulation child, so the kernel must kill the child.
func TestNoChildOutlivesItsParent(t *testing.T) {
	const parentRoleEnv = "ASSAY_TEST_KILLED_PARENT"
	if os.Getenv(parentRoleEnv) != "" {
		_, err := Spawn(t.Context(), Request{Handler: "pid"}, func(m json.RawMessage) { fmt.Printf("child %s\n", m) })
		t.Fatal("the simulation returned unexpectedly:", err)
	}
	parent := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestNoChildOutlivesItsParent$")
	parent.Env = append(os.Environ(), parentRoleEnv+"=1")
	out, err := parent.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, parent.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	child, err := strconv.Atoi(strings.TrimSpace(strings.TrimPrefix(line, "child ")))
	require.NoError(t, err, line)
	require.True(t, osproc.Alive(child))

	require.NoError(t, parent.Process.Kill())
	require.Error(t, parent.Wait())
	require.Eventually(t, func() bool { return !osproc.Alive(child) }, 30*time.Second, time.Millisecond)
}
