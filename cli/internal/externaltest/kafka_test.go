package externaltest

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/process/launch"
	"github.com/assay-project/assay/internal/testing/trials"
)

// This file tests the command as users run it, against three reference brokers behind TLS and SASL.

const (
	password    = "open-sesame-4711"
	waitTimeout = 2 * time.Minute
)

const brokerHook = `#!/bin/sh
case $1 in
verbs) echo kill start pause resume;;
kill) kill -KILL $(cat $2.pid) && rm $2.pid;;
start) [ -f $2.pid ] || { %q node --config $2.yaml >>$2.log 2>&1 & echo $! >$2.pid; };;
pause) kill -STOP $(cat $2.pid);;
resume) kill -CONT $(cat $2.pid);;
esac
`

// brokerCluster simulates a user's cluster: three broker processes in a working directory.
type brokerCluster struct {
	t         *testing.T
	dir       string
	stateDir  string   // holds the cleanup records
	env       []string // added to the environment of each command
	bootstrap string
	client    *kgo.Client
}

func startBrokers(t *testing.T) *brokerCluster {
	b := &brokerCluster{t: t, dir: t.TempDir(), stateDir: t.TempDir()}
	tlsServer := httptest.NewTLSServer(nil) // for its certificate, which names 127.0.0.1
	tlsServer.Close()
	addrs, err := launch.FreeAddresses(6)
	require.NoError(t, err)
	var nodes strings.Builder
	for i := range 3 {
		b.bootstrap = startAuthProxy(t, tlsServer.TLS.Certificates, addrs[2*i])
		fmt.Fprintf(&nodes, "  - {id: %d, kafka: %q, peer: %q}\n", i+1, b.bootstrap, addrs[2*i+1])
	}
	self, err := os.Executable()
	require.NoError(t, err)
	b.writeFile("ops.sh", fmt.Sprintf(brokerHook, self))
	b.writeFile("ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: tlsServer.Certificate().Raw})))
	b.writeFile("client.properties", "security.protocol=SASL_SSL\nssl.truststore.location=ca.pem\nsasl.mechanism=PLAIN\n"+
		`sasl.jaas.config=PlainLoginModule required username="me" password="`+password+`";`)
	for i := range 3 {
		n := fmt.Sprint("n", i+1)
		b.writeFile(n+".yaml", fmt.Sprintf("id: %d\nmode: isr\ndata: %s\nlisten: %q\npeer: %q\noptions: {preset: vendor, min.insync.replicas: \"2\"}\nnodes:\n%s", i+1, n, addrs[2*i], addrs[2*i+1], &nodes))
		require.NoError(t, b.command("./ops.sh", "start", n).Run())
		t.Cleanup(func() { _ = b.command("./ops.sh", "kill", n).Run() }) // it may be down
	}
	b.client, err = kgo.NewClient(kgo.SeedBrokers(b.bootstrap), kgo.SASL(plain.Auth{User: "me", Pass: password}.AsMechanism()),
		kgo.DialTLSConfig(&tls.Config{InsecureSkipVerify: true}), kgo.MetadataMinAge(10*time.Millisecond), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	require.NoError(t, err)
	t.Cleanup(b.client.Close)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, err := kadm.NewClient(b.client).CreateTopic(t.Context(), 2, 3, nil, "orders")
		if err != nil {
			assert.ErrorIs(c, err, kerr.TopicAlreadyExists)
		}
		assert.NoError(c, b.produceOrder())
	}, waitTimeout, 100*time.Millisecond)
	return b
}

// produceOrder produces an application message to the user's "orders" topic.
func (b *brokerCluster) produceOrder() error {
	return b.client.ProduceSync(b.t.Context(), &kgo.Record{Topic: "orders", Value: bytes.Repeat([]byte("order "), 50)}).FirstErr()
}

func (b *brokerCluster) writeFile(name, content string) {
	// A process that a parallel test forked now would inherit the open file, and executing it would
	// fail with "text file busy" (golang/go#22315).
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	require.NoError(b.t, os.WriteFile(filepath.Join(b.dir, name), []byte(content), 0o700))
}

func (b *brokerCluster) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = b.dir
	cmd.Env = slices.Concat(cmd.Environ(), []string{commandEnv + "=1", "XDG_STATE_HOME=" + b.stateDir}, b.env)
	return cmd
}

// startRun starts `assay run`. Its output goes to the file "out".
func (b *brokerCluster) startRun(flags string) *exec.Cmd {
	return b.startAssay("run --target kafka --keep always --client-config client.properties --bootstrap " + b.bootstrap + " " + flags)
}

func (b *brokerCluster) startAssay(args string) *exec.Cmd {
	out, err := os.Create(filepath.Join(b.dir, "out"))
	require.NoError(b.t, err)
	defer out.Close()
	self, _ := os.Executable()
	cmd := b.command(self, strings.Fields(args)...)
	cmd.Stdout, cmd.Stderr = out, out
	require.NoError(b.t, cmd.Start())
	b.t.Cleanup(func() { _ = cmd.Process.Kill() }) // it has usually exited already
	return cmd
}

func (b *brokerCluster) output() string {
	out, _ := os.ReadFile(filepath.Join(b.dir, "out"))
	return string(out)
}

func (b *brokerCluster) cleanupRecords() string { return readAllFiles(b.t, b.stateDir) }

func (b *brokerCluster) awaitOutput(text string) {
	require.EventuallyWithT(b.t, func(c *assert.CollectT) { assert.Contains(c, b.output(), text) }, waitTimeout, 20*time.Millisecond)
}

// awaitOKOps waits until the stored histories have n more successful operations.
func (b *brokerCluster) awaitOKOps(n int) {
	count := func() int { return strings.Count(readAllFiles(b.t, filepath.Join(b.dir, "runs")), `"type":"ok"`) }
	n += count()
	require.Eventually(b.t, func() bool { return count() >= n }, waitTimeout, 100*time.Millisecond)
}

// stopOnceConclusive interrupts the test's first run when it has done enough for a verdict: a few
// seconds' worth of operations, with a write and a read in each partition. On a busy machine, a fixed
// --time can end before that.
func (b *brokerCluster) stopOnceConclusive(run *exec.Cmd, partitions int) {
	const minOps = 150
	assert.EventuallyWithT(b.t, func(c *assert.CollectT) {
		files, _ := filepath.Glob(filepath.Join(b.dir, "runs", "2*", histories.HistoryFile))
		require.Len(c, files, 1, b.output())
		h, _, err := histories.ReadFile(files[0])
		require.NoError(c, err)
		h = slices.DeleteFunc(h, func(op histories.Op) bool { return op.Type != histories.OK })
		written, read := map[int32]bool{}, map[int32]bool{}
		for _, op := range h {
			switch {
			case op.F == histories.Send:
				written[op.Part] = true
			case op.F == histories.Poll && len(op.Msgs) > 0:
				read[op.Part] = true
			}
		}
		assert.GreaterOrEqual(c, len(h), minOps)
		assert.Len(c, written, partitions)
		assert.Len(c, read, partitions)
	}, waitTimeout, 500*time.Millisecond)
	assert.NoError(b.t, run.Process.Signal(os.Interrupt))
}

// requireExit waits for a command and checks its exit code. It also checks that neither the output
// nor the saved files contain the password.
func (b *brokerCluster) requireExit(cmd *exec.Cmd, code int) {
	_ = cmd.Wait()
	require.Equal(b.t, code, cmd.ProcessState.ExitCode(), b.output())
	require.NoError(b.t, os.MkdirAll(filepath.Join(b.dir, "runs"), 0o700))
	require.NotContains(b.t, b.output()+b.cleanupRecords()+readAllFiles(b.t, filepath.Join(b.dir, "runs")), password)
}

func (b *brokerCluster) requireNothingLeft() {
	require.Empty(b.t, b.cleanupRecords())
	require.EventuallyWithT(b.t, func(c *assert.CollectT) {
		m, err := kmsg.NewPtrMetadataRequest().RequestWith(b.t.Context(), b.client)
		if !assert.NoError(c, err) {
			return
		}
		m.Topics = slices.DeleteFunc(m.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.IsInternal })
		if assert.Len(c, m.Topics, 1) {
			assert.Equal(c, "orders", *m.Topics[0].Topic)
		}
	}, waitTimeout, 100*time.Millisecond)
}

func TestKafkaWithAHook(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	b := startBrokers(t)
	b.writeFile("plan.json", `{"seed":1,"strikes":[{"id":1,"fault":"kill:leader","at_ns":500000000,"for_ns":2000000000,"pick":1}]}`)
	run := b.startRun("--operator ./ops.sh --plan plan.json --time 10m --seed 1")
	b.awaitOutput(" responds\n")
	b.stopOnceConclusive(run, 4)
	b.requireExit(run, 0)
	b.requireExit(b.startAssay("show"), 0)
	require.Contains(t, b.output(), "it stopped responding")
	require.Contains(t, readAllFiles(t, filepath.Join(b.dir, "runs")), `"min.insync.replicas": "2"`)
	b.requireNothingLeft()

	b.writeFile("plan.json", `{"seed":1,"strikes":[{"id":1,"fault":"pause","nodes":["n3"],"at_ns":0,"for_ns":500000000000,"pick":1}]}`)
	killed := b.startRun("--operator ./ops.sh --plan plan.json --time 10m")
	b.awaitOutput("n3 does not respond")
	require.NoError(t, killed.Process.Kill())
	b.requireExit(killed, -1)
	require.Contains(t, b.cleanupRecords(), `["resume","n3"]`)
	require.Eventually(t, func() bool { // the command's own child dies a moment after it
		return b.startAssay("clean --env external").Wait() == nil && !strings.Contains(b.output(), "kept")
	}, waitTimeout, 100*time.Millisecond)
	require.Regexp(t, `ops.sh resume n3\nremoved topic assay-`, b.output())
	b.requireNothingLeft()
}

func TestKafkaManualKillWithUserTopic(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	b := startBrokers(t)
	run := b.startRun("--topic orders --time 10m")
	b.awaitOutput("topic orders, partitions: 2, nodes: n1,n2,n3")
	for range 5 {
		require.NoError(t, b.produceOrder())
		b.awaitOKOps(5)
	}
	require.NoError(t, b.command("./ops.sh", "kill", "n1").Run())
	b.awaitOutput("n1 is out of sync")
	b.awaitOKOps(20)
	require.NoError(t, run.Process.Signal(os.Interrupt))
	b.requireExit(run, 0)
	b.requireNothingLeft()

	b.client.Close()
	for _, n := range []string{"n2", "n3"} {
		require.NoError(t, b.command("./ops.sh", "kill", n).Run())
	}
	runs, err := filepath.Glob(filepath.Join(b.dir, "runs", "2*"))
	require.NoError(t, err)
	b.requireExit(b.startAssay("check "+runs[0]), 0) // without a cluster
	b.requireExit(b.startAssay("show "+runs[0]), 0)
	require.Regexp(t, `outage n1 until the end`, b.output())
	require.NotContains(t, b.output(), "\n  list ", "other producers would decide the results of offset lookups")
}

func TestKafkaExplainsConfigurationErrors(t *testing.T) {
	t.Parallel()
	b := startBrokers(t)
	const secure = "security.protocol=sasl_ssl\nssl.ca.location=ca.pem\nsasl.mechanisms=PLAIN\nsasl.username=me\nsasl.password=" + password
	for _, c := range []struct{ properties, flags, want string }{
		{"", "", "it requires TLS"},
		{secure + "!", "", "it rejected the user name or password"},
		{secure + "\nssl.ca.location=", "", "its certificate is not trusted"},
		{secure + "\nsecurity.protocol=ssl", "", "it requires authentication"},
		{secure + "\nsasl.mechanisms=SCRAM-SHA-512", "", "(it supports PLAIN)"},
		{secure, "--topic none", "topic none does not exist"},
		{secure, "--topic orders --set min.insync.replicas=1", "has min.insync.replicas=2, and assay does not reconfigure"},
		{secure, "--topic orders --set partitions=3", "has only 2 partitions"},
		{secure, "--set replication.factor=4", "rejected the test topic"},
		{secure, "--set sasl.password=" + password, "option sasl.password cannot be set"},
		{secure, "--topic=", "--topic is empty"},
		{secure, "--seeds 2 --jobs 2", "--jobs cannot be combined"},
	} {
		b.writeFile("client.properties", c.properties)
		b.requireExit(b.startRun(c.flags), 1)
		require.Contains(t, b.output(), c.want)
		require.Equal(t, 1, strings.Count(b.output(), "\n"), b.output())
	}
	b.requireNothingLeft()
}

// startAuthProxy starts a proxy that adds TLS and SASL to a broker, and returns the proxy's
// address.
func startAuthProxy(t *testing.T, certs []tls.Certificate, broker string) string {
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: certs})
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				upstream, err := net.Dial("tcp", broker)
				if err != nil {
					return
				}
				defer upstream.Close()
				if authenticate(conn, upstream) {
					go func() { io.Copy(upstream, conn); upstream.Close() }()
					io.Copy(conn, upstream)
				}
			}()
		}
	}()
	return l.Addr().String()
}

// authenticate serves a client's ApiVersions and SASL requests, and reports whether authentication
// succeeded.
func authenticate(conn, broker net.Conn) bool {
	for {
		frame := readFrame(conn)
		if len(frame) < 12 {
			return false
		}
		key, version := kmsg.Key(binary.BigEndian.Uint16(frame[4:])), int16(binary.BigEndian.Uint16(frame[6:]))
		var resp kmsg.Response
		accepted := bytes.Contains(frame, []byte("PLAIN")) || bytes.HasSuffix(frame, []byte("\x00me\x00"+password)) ||
			bytes.Contains(frame, []byte("OAUTHBEARER")) || bytes.Contains(frame, []byte("auth=Bearer "+password+"\x01"))
		switch key {
		case kmsg.ApiVersions:
			broker.Write(frame)
			versions, got := &kmsg.ApiVersionsResponse{Version: version}, readFrame(broker)
			if len(got) < 8 || versions.ReadFrom(got[8:]) != nil {
				conn.Write(got) // the broker asks the client to retry with an older version
				continue
			}
			versions.ApiKeys = append(versions.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: 17, MaxVersion: 1}, kmsg.ApiVersionsResponseApiKey{ApiKey: 36, MaxVersion: 1})
			resp = versions
		case kmsg.SASLHandshake:
			resp = &kmsg.SASLHandshakeResponse{Version: version, SupportedMechanisms: []string{"PLAIN"}, ErrorCode: map[bool]int16{false: kerr.UnsupportedSaslMechanism.Code}[accepted]}
		case kmsg.SASLAuthenticate: // the error echoes the credentials, as a careless server might
			resp = &kmsg.SASLAuthenticateResponse{Version: version, ErrorMessage: new(string(frame)), ErrorCode: map[bool]int16{false: kerr.SaslAuthenticationFailed.Code}[accepted]}
		default:
			return false
		}
		body := resp.AppendTo(frame[8:12:12])
		conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
		if key == kmsg.SASLAuthenticate {
			return accepted
		}
	}
}

// readFrame reads a request or response, including its length prefix. It returns nil on an error.
func readFrame(conn net.Conn) []byte {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return nil
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	if _, err := io.ReadFull(conn, frame[4:]); err != nil {
		return nil
	}
	return frame
}
