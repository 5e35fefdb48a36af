package cli

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/trials"
)

// marker is part of every secret. A suffix says which one leaked.
const marker = "m4rk3d"

// secretUser runs shell commands with a umask of 0, in a directory that is also the home and has TMPDIR.
// The user's own files are in inputs.
type secretUser struct {
	*testing.T
	program, home, inputs string
	usedFlags             *sync.Map
}

func (u secretUser) command(line string) *exec.Cmd {
	for _, flag := range regexp.MustCompile(`--([\w-]+)`).FindAllStringSubmatch(line, -1) {
		u.usedFlags.Store(flag[1], true)
	}
	cmd := exec.CommandContext(u.Context(), "sh", "-c", "umask 0; "+withMarker(line))
	cmd.Dir = u.home
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(u.program)+":"+os.Getenv("PATH"), "IN="+u.inputs,
		"HOME="+u.home, "TMPDIR="+u.home, "XDG_STATE_HOME="+u.home, "XDG_CACHE_HOME="+u.home)
	return cmd
}

func withMarker(text string) string { return strings.ReplaceAll(text, "MARK", marker) }

// run checks the exit code and the output of a command, and returns the output.
func (u secretUser) run(wantExit int, line string) string {
	u.Helper()
	cmd := u.command(line)
	out, _ := cmd.CombinedOutput() // the exit code is checked below
	require.Equal(u, wantExit, cmd.ProcessState.ExitCode(), "%s\n%s", line, out)
	assert.Empty(u, findMarker(out), line)
	return string(out)
}

// rerunCommand returns the command in the JSON result of a run.
func (u secretUser) rerunCommand(out string) string {
	u.Helper()
	var result struct{ Reproduce string }
	require.NoError(u, json.Unmarshal([]byte(regexp.MustCompile(`(?m)^\{.*`).FindString(out)), &result), out)
	return result.Reproduce
}

func (u secretUser) writeInput(name, content string) {
	u.Helper()
	require.NoError(u, os.WriteFile(filepath.Join(u.inputs, name), []byte(withMarker(content)), 0o755))
}

// readAll returns the content of the files that match a pattern in the home directory.
func (u secretUser) readAll(pattern string) string { return u.run(0, "cat "+pattern) }

// checkFiles searches everything in the home directory. All but the JUnit files must be private.
func (u secretUser) checkFiles() {
	require.NoError(u, filepath.WalkDir(u.home, func(path string, entry fs.DirEntry, err error) error {
		require.NoError(u, err)
		info, err := entry.Info()
		require.NoError(u, err)
		if path != u.home && filepath.Ext(path) != ".xml" {
			assert.Zero(u, info.Mode().Perm()&0o077, "%s has mode %v", path, info.Mode())
		}
		if info.Mode().IsRegular() {
			content, err := os.ReadFile(path)
			require.NoError(u, err)
			assert.Empty(u, findMarker(append(content, path...)), path)
		}
		return nil
	}))
}

// findMarker returns the text around the first marker, even in gzip or base64, at any depth.
func findMarker(content []byte) string {
	if i := bytes.Index(content, []byte(marker)); i >= 0 {
		return string(content[max(0, i-80):min(len(content), i+30)])
	}
	if z, err := gzip.NewReader(bytes.NewReader(content)); err == nil {
		plain, _ := io.ReadAll(z) // other data may follow
		return findMarker(plain)
	}
	for encoded := range bytes.FieldsFuncSeq(content, func(r rune) bool { return strings.ContainsRune("\"'<> \n", r) }) {
		if decoded, err := base64.StdEncoding.AppendDecode(nil, encoded); err == nil && len(decoded) >= len(marker) {
			if found := findMarker(decoded); found != "" {
				return found
			}
		}
	}
	return ""
}

func TestFindMarkerLooksIntoEmbeddedContent(t *testing.T) {
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	fmt.Fprint(z, strings.Repeat("x", 100), marker)
	require.NoError(t, z.Close())
	require.Contains(t, findMarker(fmt.Appendf(nil, `<script>%s</script>`, base64.StdEncoding.EncodeToString(packed.Bytes()))), marker)
}

func TestSecretsReachNoFileAndNoOutput(t *testing.T) {
	trials.Integration(t, "runs services, servers and a hunt")
	t.Parallel()
	program, usedFlags := filepath.Join(t.TempDir(), "assay"), new(sync.Map)
	require.NoError(t, os.Symlink(programtest.Assay(t), program))
	scenarios := map[string]func(secretUser){
		"options": useSecretOptions, "hunt": huntWithSecrets, "errors": mistypeSecrets, "service": testServiceWithSecrets,
		"existing cluster": useSecretClientConfig, "target file": useSecretTargetFile, "killed": killRunWithSecrets,
	}
	var ran sync.Map
	t.Cleanup(func() {
		for name := range scenarios {
			if _, hasRun := ran.Load(name); !hasRun || t.Failed() {
				return
			}
		}
		for flag := range strings.FieldsSeq(secretFlags) {
			_, isUsed := usedFlags.Load(flag)
			assert.True(t, isUsed, "no scenario uses --%s", flag)
		}
	})
	for name, scenario := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := secretUser{T: t, program: program, home: t.TempDir(), inputs: t.TempDir(), usedFlags: usedFlags}
			scenario(u)
			u.checkFiles()
			ran.Store(name, true)
		})
	}
}

// A simulation saves an option of another environment like any other, and only warns about it.
const (
	secretOption = "disk.writeback=postgres://app:MARK-option@localhost/x"
	lossyRun     = "assay run --mode dledger --time 20s --rate 20 --seed 1 --set flush=async --plan one-power-loss --set " + secretOption
)

func useSecretOptions(u secretUser) {
	const needs, given = "environment variable ASSAY_SECRET_DISK_WRITEBACK", "ASSAY_SECRET_DISK_WRITEBACK=MARK-again "
	rerun := u.rerunCommand(u.run(4, lossyRun+" --json --junit run.xml"))
	for _, line := range []string{"assay replay", "assay shrink --within 2s", rerun} {
		require.Contains(u, u.run(1, line), needs)
	}
	u.run(4, "assay check runs/* --junit check.xml")
	u.run(0, "assay show --incident 1 && assay export runs/*")
	require.Contains(u, u.run(0, given+"assay replay --runs 1 --json; true"), `"identical":1`)
	u.run(4, given+rerun+" --seeds 2")
	u.run(0, given+"assay shrink --within 2s; test $? != 1")
	sides := ""
	for i, side := range strings.Split("abcd", "") {
		sides += fmt.Sprintf(" --set-%s replication.timeout.ms=%d000 --set-%[1]s %[3]s", side, i+1, strings.Replace(secretOption, "option", side, 1))
	}
	require.Contains(u, u.run(0, "assay compare --time 1s --seed 1 --keep always"+sides), "ASSAY_SECRET_DISK_WRITEBACK_4")
}

func huntWithSecrets(u secretUser) {
	const hunt = "assay hunt --mode dledger --workload log --set flush=async --fail-on any --time 10s --rate 20 --seed 1 --seeds 4 --budget 20s " +
		"--past past.json --junit hunt.xml --set " + secretOption
	u.run(3, hunt+" --out first")
	const olderPast = `{"past_format": 2, "nights": [], "problems": [{"id": "lost-write-0a1b2c3d", "seen": [{"night": "2026-01-01T00:00:00Z"}],
		"symptom": {"target": "reference", "mode": "dledger", "workload": "log", "class": "lost-write"},
		"plan": {"symptom": "lost-write-0a1b2c3d", "env": "sim", "mode": "dledger", "workload": "log", "nodes": 3, "time_ns": 5000000000,
			"rate": 20, "clients": 2, "seed": 1, "faults": "strikes: [{fault: kill, at: 1s, for: 1s}]",
			"options": {"disk.writeback": "postgres://app:MARK-older@localhost/x"}}}]}`
	require.NoError(u, os.WriteFile(filepath.Join(u.home, "past.json"), []byte(withMarker(olderPast)), 0o600))
	u.run(0, hunt+" --out second --reruns-only --json; test $? != 1")
	past := u.readAll("past.json")
	require.Contains(u, past, "app:$ASSAY_SECRET_DISK_WRITEBACK@")
	require.Contains(u, past, "clean_reruns", "the plan ran with the hunt's own password")
}

func mistypeSecrets(u secretUser) {
	const url = "postgres://app:MARK@localhost/x"
	u.writeInput("compose.yaml", "services: {db: {environment: [POSTGRES_PASSWORD=MARK], ports: MARK}}")
	u.writeInput("history.jsonl", "")
	for i, args := range []string{
		"run --set dsn=URL", "run --set dbPass=MARK", "run --set dsn=postgres://me@corp.com:MARK@localhost/x",
		"run --set URL", "run --set password=MARK-1 --set password=MARK-2", "run --set flush=URL", "run URL",
		"run --mode URL", "run --target URL", "run --time URL", "run --bootstrap URL", "hunt --set db.token=MARK", "contract --set dsn=URL",
		"run --bootstrap 127.0.0.1:1 --client-config password=MARK", "run --compose $IN/compose.yaml",
		"run --compose-allow-host URL", "service --in a --out b --allow-host URL -- true",
		"check $IN/history.jsonl --assume dsn=URL", "service --user app:MARK --set dsn=URL -- true",
	} {
		line := "assay " + strings.ReplaceAll(args, "URL", url)
		u.run(1, line)
		u.run(1, strings.Replace(line, " -", " --json -", 1))
		u.run(1, strings.Replace(line, " -", " --junit "+strconv.Itoa(i)+".xml -", 1))
	}
}

func testServiceWithSecrets(u secretUser) {
	u.writeInput("service", "#!/bin/sh\necho \"$@\"; echo \"$DB_PASSWORD $DATABASE_URL\"; exec sleep 30\n")
	u.writeInput("message", `{"id":"{{.id}}","token":"MARK-file"}`)
	const (
		environment = "DB_PASSWORD=MARK-variable DATABASE_URL=postgres://app:MARK-url@localhost/x "
		service     = "assay service --in a --out b --nodes 1 --patience 1s --junit service.xml --json "
	)
	rerun := u.rerunCommand(u.run(2, environment+service+`--user app:MARK-user --user b:7/MARK --user 'd:$(MARK)' `+
		`--header 'Authorization=Bearer MARK-header' `+
		`--key token=MARK-key --message '{"id":"{{.id}}","password":"MARK-message"}' --malformed secret=MARK-malformed `+
		`--break 'PGPASSWORD=MARK-break true' --heal 'true redis-cli -a MARK-heal' `+
		`-- "$IN/service" --password MARK-flag app:MARK-dsn@/db MARK-user MARK-variable`))
	require.Contains(u, u.readAll("runs/*/nodes/service-0.log"), "--password *********** app:**********@/db")
	require.Contains(u, u.run(1, rerun), "environment variable ASSAY_SECRET_")
	given := ""
	for _, variable := range regexp.MustCompile(`ASSAY_SECRET_\w+`).FindAllString(rerun, -1) {
		given += variable + "=MARK-again "
	}
	require.Contains(u, u.run(2, given+rerun), "--password ************ app:************@/db")
	u.run(0, service+`--message-file "$IN/message" --out-command 'echo mysql -pMARK-out >&2; false' -- sleep 30; test $? != 0`)
}

func useSecretClientConfig(u secretUser) {
	cluster := u.command("exec assay cluster --nodes 3 --user app:MARK-user --socket control --until-eof --json 2>&1")
	stdin, err := cluster.StdinPipe()
	require.NoError(u, err)
	stdout, err := cluster.StdoutPipe()
	require.NoError(u, err)
	require.NoError(u, cluster.Start())
	defer func() { assert.NoError(u, errors.Join(stdin.Close(), cluster.Wait())) }()
	line, err := bufio.NewReader(stdout).ReadString('\n')
	require.NoError(u, err)
	require.Empty(u, findMarker([]byte(line)))
	require.Contains(u, line, "127.0.0.1:")
	u.writeInput("client", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=app\nsasl.password=${env:FOR_KAFKA}\n"+
		"config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n")
	u.writeInput("operator", "#!/bin/sh\n[ $1 = pause ] || exit 0\necho \"denied: $FOR_KAFKA $SSH_PASSWORD\"; exit 1\n")
	const environment = "FOR_KAFKA=MARK-user SSH_PASSWORD=MARK-variable "
	remote := " --client-config $IN/client --bootstrap " + regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(line)
	out := u.run(1, environment+"assay run --target kafka --time 6s --interval 3s --nemesis pause --operator $IN/operator --junit run.xml"+remote)
	require.Contains(u, out, "denied")
	require.Contains(u, u.readAll("runs/*/environment.log"), "denied: *********** ***************")
	u.run(0, environment+"assay run --target kafka --time 2s --canary"+remote)
	u.run(0, environment+"assay contract"+remote+"; test $? != 1")
	u.run(0, environment+"assay clean --env external")
	u.run(1, "FOR_KAFKA=MARK-wrong assay run --target kafka --time 2s"+remote)
}

func useSecretTargetFile(u secretUser) {
	if err := linux.Available(u.Context()); err != nil && os.Getenv("CI") != "true" {
		u.Skip(err)
	}
	u.writeInput("target.yaml", `protocol: kafka
guarantee: leader-flushed
nodes: 1
options: {dsn: unset, backup: "postgres://app:MARK-default@localhost/x"}
env:
  ADMIN: '{{env "FOR_NODE"}}'
  SHARED: "{{.secret}}"
  KEY_PASSPHRASE: >-
    a long
    MARK phrase
command: [sh, -c, 'env; echo "started with $*"; exit 1', sh, --password=MARK-literal, "{{.options.dsn}}", "{{.options.backup}}"]
`)
	const environment = "FOR_NODE=MARK-template INHERITED=MARK-inherited "
	out := u.run(0, environment+"assay run --target $IN/target.yaml --env linux --set dsn=x://app:MARK-set@localhost --set api-key=MARK; test $? = 1")
	require.Contains(u, out, "api-key")
	u.run(1, environment+"assay run --target $IN/target.yaml --env linux --set dsn=x://app:MARK-set@localhost --junit run.xml")
	log := u.readAll("runs/*/nodes/n1.log")
	for _, line := range []string{"ADMIN=***************\n", "SHARED=***", "--password=************** x://app:**********@localhost"} {
		require.Contains(u, log, line)
	}
	require.Contains(u, u.run(1, environment+"assay run --env linux --target runs/*/target.yaml"), "ASSAY_SECRET_TARGET_FILE")
}

// killRunWithSecrets kills a run as soon as its node has logged a password.
func killRunWithSecrets(u secretUser) {
	if err := linux.Available(u.Context()); err != nil && os.Getenv("CI") != "true" {
		u.Skip(err)
	}
	u.home = u.TempDir() // in a killed run, only the directory is private
	u.writeInput("target.yaml", `protocol: kafka
guarantee: leader-flushed
nodes: 1
options: {dsn: unset}
command: [sh, -c, 'while echo "using $0"; do sleep 0.01; done', "{{.options.dsn}}"]
`)
	run := u.command("exec assay run --target $IN/target.yaml --set dsn=x://app:MARK@localhost --env linux")
	require.NoError(u, run.Start())
	assert.Eventually(u, func() bool { return u.command("test -s runs/*/nodes/n1.log").Run() == nil }, time.Minute, 20*time.Millisecond)
	require.NoError(u, run.Process.Kill())
	require.Error(u, run.Wait())
	require.Contains(u, u.readAll("runs/*/nodes/n1.log"), "using x://app:******@localhost")
	hasNoDisks := func() bool { return u.command("test ! -e runs/*/disks").Run() == nil }
	require.Eventually(u, hasNoDisks, time.Minute, 20*time.Millisecond, "the supervisor removes them")
	u.run(0, "! grep -r MARK runs")
}
