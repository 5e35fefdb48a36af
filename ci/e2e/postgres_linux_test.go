package e2e

import (
	"crypto/rand"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// postgres is a temporary PostgreSQL cluster that listens only on loopback.
type postgres struct {
	t   *testing.T
	bin string
	env []string // a complete environment, in which psql connects to this cluster
}

// startPostgres creates and starts a cluster. It is stopped and deleted when the test ends.
func startPostgres(t *testing.T) *postgres {
	bin, password, port := postgresBin(t), rand.Text(), freeLoopbackPort(t)
	// An inherited PGSERVICE or PGHOSTADDR would direct psql to another server.
	env := slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "PG") })
	env = append(env, "PATH="+bin+":"+os.Getenv("PATH"), "PSQLRC="+os.DevNull,
		"PGHOST=127.0.0.1", "PGPORT="+port, "PGDATABASE=postgres", "PGUSER=assay", "PGPASSWORD="+password)
	db := &postgres{t: t, bin: bin, env: env}

	dir, err := os.MkdirTemp("", "postgres-") // another user cannot enter t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	passwordFile, data := filepath.Join(dir, "password"), filepath.Join(dir, "data")
	require.NoError(t, os.WriteFile(passwordFile, []byte(password), 0o600))
	// SIGQUIT is an immediate shutdown. Pdeathsig covers a timeout of go test, which runs no cleanup.
	attr := &syscall.SysProcAttr{Pdeathsig: syscall.SIGQUIT}
	if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		attr.Credential = chownToNobody(t, passwordFile, dir)
	}

	initdb := db.command("initdb", "-D", data, "-U", "assay", "--auth=scram-sha-256", "--pwfile", passwordFile,
		"--no-sync", "--no-locale", "--encoding=UTF8")
	initdb.Dir, initdb.SysProcAttr = dir, attr
	out, err := initdb.CombinedOutput()
	require.NoError(t, err, "initdb: %s", out)

	server := db.command("postgres", "-D", data, "-h", "127.0.0.1", "-p", port,
		"--unix_socket_directories=", "--fsync=off", "--log_min_messages=fatal")
	server.Dir, server.SysProcAttr, server.Stderr = dir, attr, t.Output()
	server.Cancel = func() error { return server.Process.Signal(syscall.SIGQUIT) }
	server.WaitDelay = time.Minute
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })
	require.True(t, eventually(time.Minute, func() bool { return db.command("pg_isready").Run() == nil }), "PostgreSQL did not start")
	return db
}

// postgresBin returns the directory of the server's programs, which Debian leaves out of PATH.
func postgresBin(t *testing.T) string {
	server := "/usr/lib/postgresql/*/bin/postgres"
	installed, err := filepath.Glob(server)
	require.NoError(t, err)
	if len(installed) > 0 {
		server = slices.Max(installed)
	}
	if !checkDependency(t, "a service with a database (apt-get install postgresql)", server, "--version") {
		t.Skip("needs PostgreSQL")
	}
	return filepath.Dir(server)
}

// chownToNobody gives files to the user nobody, and returns that user's IDs.
func chownToNobody(t *testing.T, paths ...string) *syscall.Credential {
	nobody, err := user.Lookup("nobody")
	require.NoError(t, err)
	uid, err := strconv.Atoi(nobody.Uid)
	require.NoError(t, err)
	gid, err := strconv.Atoi(nobody.Gid)
	require.NoError(t, err)
	for _, path := range paths {
		require.NoError(t, os.Chown(path, uid, gid))
	}
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}

func freeLoopbackPort(t *testing.T) string {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, listener.Close())
	_, port, err := net.SplitHostPort(listener.Addr().String())
	require.NoError(t, err)
	return port
}

func (db *postgres) command(name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(db.t.Context(), filepath.Join(db.bin, name), args...)
	cmd.Env = db.env
	return cmd
}

// query runs a statement, which must succeed, and returns its output.
func (db *postgres) query(statement string) string {
	db.t.Helper()
	out, err := db.command("psql", "-Atc", statement).CombinedOutput()
	require.NoError(db.t, err, "%s: %s", statement, out)
	return strings.TrimSpace(string(out))
}
