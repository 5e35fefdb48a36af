package syncs

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/systems"
)

// The methods of testdata/server.
const (
	correctMethods = `fsync fdatasync osync odsync rwf direct-fdatasync direct-odsync direct-aio direct-odsync-aio uring
		direct-odsync-uring msync sync syncfs copy fallocate-fdatasync large-fdatasync link exchange group blocks`
	libraryMethods = "sqlite-wal sqlite-extra rocksdb"
	wrongMethods   = "none file-range msync-async direct wrong-range"
)

const targetFile = `
protocol: json
guarantee: leader-flushed
nodes: 1
ports: {client: 7000}
command: [%q, "{{.data}}", %s]
`

const powerLosses = `
strikes:
  - {fault: "power:all", at: 1s, for: 100ms}
  - {fault: "power:all", at: 2s, for: 100ms}
`

const powerLossesDuringSlowSyncs = `
strikes:
  - {fault: "slowdisk:all", at: 0s, for: 5s}
  - {fault: "power:all", at: 2s, for: 100ms}
  - {fault: "power:all", at: 4s, for: 100ms}
`

// seed makes the first power loss drop all unsynced data.
const seed = 1

func TestEveryWayToSyncGetsItsVerdict(t *testing.T) {
	trials.Integration(t, "needs Linux namespaces and FUSE")
	requireInCI(t, linux.Available(t.Context()))
	server, libraryErr := buildServer(t, true)
	if libraryErr != nil {
		var err error
		server, err = buildServer(t, false)
		require.NoError(t, err)
	}
	// The runs mostly wait, so more of them can share a processor than t.Parallel allows.
	var tests sync.WaitGroup
	defer tests.Wait()
	slots := make(chan struct{}, 8)
	start := func(name string, test func(t *testing.T)) {
		slots <- struct{}{}
		tests.Go(func() {
			defer func() { <-slots }()
			t.Run(name, test)
		})
	}
	for method, isWrong := range map[string]bool{"group": false, "group-late": true} {
		start(method+" with delayed syncs", func(t *testing.T) {
			spec := experiment.Spec{Time: 10 * time.Second, Clients: 20, Plan: experiment.PlanFile{Scenario: "delayed-syncs"}}
			result := run(t, server, method, spec, isWrong)
			require.Equal(t, isWrong, result.Summary.Acknowledgements.Early > 0)
		})
		start(method+" with a slow disk", func(t *testing.T) {
			spec := experiment.Spec{Time: 6 * time.Second, Clients: 20, Plan: planFile(t, powerLossesDuringSlowSyncs)}
			run(t, server, method, spec, isWrong)
		})
	}
	for _, methods := range []string{correctMethods, libraryMethods, wrongMethods} {
		for method := range strings.FieldsSeq(methods) {
			start(method, func(t *testing.T) {
				if methods == libraryMethods {
					requireInCI(t, libraryErr)
				}
				spec, isWrong := experiment.Spec{Time: 3 * time.Second, Plan: planFile(t, powerLosses)}, methods == wrongMethods
				run(t, server, method, spec, isWrong, assaytest.ExpectLoss())
			})
		}
	}
}

// requireInCI fails the test in CI if something that it needs is missing, and skips it elsewhere.
func requireInCI(t *testing.T, missing error) {
	if missing != nil && os.Getenv("CI") != "true" {
		t.Skip("NOT TESTED:", missing)
	}
	require.NoError(t, missing)
}

func buildServer(t *testing.T, withLibraries bool) (path string, err error) {
	path = filepath.Join(t.TempDir(), "server")
	tags, cgo := "netgo", "0"
	if withLibraries {
		tags, cgo = "netgo,libraries", "1"
	}
	build := exec.Command("go", "build", "-tags", tags, "-o", path, "./testdata/server")
	build.Env = append(os.Environ(), "CGO_ENABLED="+cgo)
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the server, which needs a C compiler and the headers of SQLite and RocksDB: %w\n%s", err, out)
	}
	return path, nil
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "test.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

func planFile(t *testing.T, text string) experiment.PlanFile {
	return experiment.PlanFile{File: writeFile(t, text)}
}

// run fails the test unless the verdict is INVALID for a wrong method, and VALID for a correct one.
func run(t *testing.T, server, method string, spec experiment.Spec, isWrong bool, ifWrong ...assaytest.Option) *experiment.Result {
	spec.Env, spec.Target = experiment.EnvLinux, writeFile(t, fmt.Sprintf(targetFile, server, method))
	spec.Options, spec.Rate, spec.Seed = map[string]string{"disk": "posix"}, 100, seed
	options := []assaytest.Option{assaytest.With(systems.CatalogWith("json", systems.WithLog(connect)))}
	if isWrong {
		options = append(append(options, assaytest.ExpectInvalid()), ifWrong...)
	}
	return assaytest.Run(t, spec, options...)
}

// conn is a client of testdata/server.
type conn struct {
	requests  *json.Encoder
	responses *json.Decoder
}

type response struct {
	End      int64
	Payloads []string
}

func connect(ctx context.Context, addr string, dial systems.DialFunc) (conn, error) {
	c, err := dial(ctx, "tcp", addr)
	if err != nil {
		return conn{}, err
	}
	return conn{json.NewEncoder(c), json.NewDecoder(c)}, nil
}

func (c conn) call(request map[string]any) (r response, err error) {
	if err = c.requests.Encode(request); err == nil {
		err = c.responses.Decode(&r)
	}
	return r, err
}

func (c conn) Append(_ context.Context, partition int, payload string) (int64, error) {
	r, err := c.call(map[string]any{"Partition": partition, "Payload": payload})
	return r.End - 1, err
}

func (c conn) Read(_ context.Context, partition int, from int64) (entries []systems.Entry, end int64, err error) {
	r, err := c.call(map[string]any{"Partition": partition, "From": from})
	for i, payload := range r.Payloads {
		entries = append(entries, systems.Entry{Offset: from + int64(i), Payload: payload})
	}
	return entries, r.End, err
}
