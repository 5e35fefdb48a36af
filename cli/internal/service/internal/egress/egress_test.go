package egress

import (
	"context"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyThisMachineAndAllowedHostsAreAdmitted(t *testing.T) {
	g, err := New([]string{"db.test:5432", "198.51.100.2", "[2001:db8::1]:443"})
	require.NoError(t, err)
	database := "198.51.100.1"
	g.lookup = func(_ context.Context, _, name string) ([]netip.Addr, error) {
		if name == "db.test" {
			name = database
		}
		return []netip.Addr{netip.MustParseAddr(name)}, nil
	}
	admit := func(to string) bool { return g.admit(netip.MustParseAddrPort(to)) }
	for _, to := range []string{
		"127.0.0.1:5432", "127.1.2.3:1", "[::1]:80", "[::ffff:127.0.0.1]:80", "0.0.0.0:80",
		"198.51.100.1:5432", "[::ffff:198.51.100.1]:5432", "198.51.100.2:7", "[2001:db8::1]:443",
	} {
		require.True(t, admit(to), to)
	}
	blocked := []string{"198.51.100.1:80", "198.51.100.3:5432", "[2001:db8::1]:80"}
	for _, to := range append(blocked, blocked...) {
		require.False(t, admit(to), to)
	}
	require.Equal(t, blocked, g.Blocked())
	database = "198.51.100.3"
	require.True(t, admit("198.51.100.3:5432"), "the name has a new address")
}

func TestInvalidHostsAreRejected(t *testing.T) {
	for _, entry := range []string{"", "db:0", "db:http", "db:70000", ":80", "a,b", "10.0.0", "10.0.0.0/8", "postgres://app:secret@db/x"} {
		_, err := New([]string{"db", entry})
		require.ErrorContains(t, err, "host 2 is invalid", entry)
		require.NotContains(t, err.Error(), "secret")
	}
}
