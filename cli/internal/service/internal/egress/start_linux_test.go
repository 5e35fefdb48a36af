package egress

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

// TestMain lets the test binary act as the command: `send ADDRESS`.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "send" {
		send(os.Args[2])
		return
	}
	m.Run()
}

// send prints the result of each call that names a destination.
func send(address string) {
	to, _ := net.ResolveUDPAddr("udp4", address)
	udp, _ := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	_, connectErr := net.Dial("tcp4", address)
	_, sendtoErr := udp.WriteToUDP([]byte{0}, to)
	_, _, sendmsgErr := udp.WriteMsgUDP([]byte{0}, nil, to)
	batch := []ipv4.Message{{Buffers: [][]byte{{0}}, Addr: udp.LocalAddr()}, {Buffers: [][]byte{{0}}, Addr: to}}
	_, sendmmsgErr := ipv4.NewPacketConn(udp).WriteBatch(batch, 0)
	fmt.Println(connectErr, sendtoErr, sendmsgErr, sendmmsgErr)
}

func TestCommandReachesOnlyThisMachine(t *testing.T) {
	listen := func(host string) string {
		listener, err := net.Listen("tcp4", host+":0")
		require.NoError(t, err)
		t.Cleanup(func() { listener.Close() })
		return listener.Addr().String()
	}
	local, outside := listen("127.0.0.1"), listen("127.0.0.2") // the second stands for another machine
	run := func(address string, allowed ...string) (output string, blocked []string) {
		g, err := New(allowed)
		require.NoError(t, err)
		g.isLoopback = func(a netip.Addr) bool { return a.String() == "127.0.0.1" }
		var out strings.Builder
		cmd := exec.Command("sh", "-c", `"$0" send "$1"; exit`, os.Args[0], address) // in a grandchild
		cmd.Stdout, cmd.Stderr = &out, &out
		require.NoError(t, g.Start(cmd.Start, func(err error) { assert.NoError(t, err) }))
		require.NoError(t, cmd.Wait())
		return out.String(), g.Blocked()
	}

	output, blocked := run(outside)
	require.Equal(t, 4, strings.Count(output, unix.ENETUNREACH.Error()), output)
	require.Equal(t, []string{outside}, blocked)

	for _, c := range [][]string{{local}, {outside, outside}, {outside, AnyHost}} {
		output, blocked = run(c[0], c[1:]...)
		require.Equal(t, "<nil> <nil> <nil> <nil>\n", output, c)
		require.Empty(t, blocked)
	}
}
