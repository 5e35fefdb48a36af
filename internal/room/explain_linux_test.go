package room

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/machine"
)

func TestExplain(t *testing.T) {
	with := func(file, text string) fstest.MapFS { return fstest.MapFS{file: {Data: []byte(text + "\n")}} }
	denied, docker := errors.New("make a bridge: operation not permitted"), with(".dockerenv", "")
	armor := with("proc/sys/kernel/apparmor_restrict_unprivileged_userns", "1")
	device := func(why error) error { return fmt.Errorf("open /dev/fuse: %w", why) }
	for _, c := range []struct {
		host host
		err  error
		want string
	}{
		{host{armor, false}, denied, "AppArmor denies"},
		{host{docker, true}, denied, "--security-opt seccomp=unconfined"},
		{host{docker, true}, device(syscall.ENOENT), "--device /dev/fuse"},
		{host{armor, false}, device(syscall.ENOENT), "modprobe fuse"},
		{host{armor, false}, device(syscall.EACCES), "chmod 666"},
		{host{with("proc/sys/user/max_user_namespaces", "0"), false}, syscall.ENOSPC, "switched off"},
		{host{with("proc/sys/kernel/unprivileged_userns_clone", "0"), false}, denied, "unprivileged_userns_clone=1"},
		{host{fstest.MapFS{}, false}, denied, "use sudo"},
		{host{fstest.MapFS{}, true}, errors.New("make a veth: operation not supported"), "modprobe -a"},
	} {
		got := c.host.explain(c.err).Error()
		require.Contains(t, got, c.want)
		require.Contains(t, got, c.err.Error())
		require.NotContains(t, got, "\n")
	}
	require.Equal(t, denied, host{armor, true}.explain(denied), "AppArmor does not restrict root, so that is no reason")
}

// Both signal every process that they can see, so they must refuse to be any but the first of a
// namespace.
func TestOnlyAssayStartsThem(t *testing.T) {
	require.ErrorContains(t, Supervise(), "only assay itself")
	_, err := machine.Init()
	require.ErrorContains(t, err, "only assay itself")
}

func TestAProgramWithoutTheAgentStartsNoRoom(t *testing.T) {
	require.NoError(t, Possible())
	t.Setenv(roomEnv, "1")
	require.ErrorContains(t, Possible(), "lacks assay's agent command")
}
