package configfile

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"github.com/assay-project/assay/harness/target"
)

// TestFormats runs the cases in testdata. A case is "=== title: SYSTEM FILE...", its files, each after
// "-- name", and the result after "-- want".
func TestFormats(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		for _, testCase := range strings.Split("\n"+string(text), "\n=== ")[1:] {
			input, want, _ := strings.Cut(testCase, "\n-- want\n")
			parts := strings.Split(input, "\n-- ")
			title, args, _ := strings.Cut(parts[0], ": ")
			t.Run(title, func(t *testing.T) {
				t.Chdir(t.TempDir())
				for _, windows := range []bool{false, true} {
					writeFiles(t, parts[1:], windows)
					require.Equal(t, strings.TrimSpace(want), readAndFormat(t, strings.Fields(args)), "UTF-16 with CRLF: %v", windows)
				}
			})
		}
	}
}

func writeFiles(t *testing.T, files []string, windows bool) {
	t.Helper()
	for _, file := range files {
		name, text, _ := strings.Cut(file, "\n")
		if windows {
			text = strings.ReplaceAll(text+"\n", "\n", "\r\n")
		}
		if windows && !confFile.MatchString(name) { // a server cannot read its own file in UTF-16
			var err error
			text, err = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
			require.NoError(t, err)
		}
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

// readAndFormat reads the files and formats the scopes. Each value is printed as key=text@line,
// followed by ?unresolved, ~assumed, and * for a default.
func readAndFormat(t *testing.T, args []string) string {
	t.Helper()
	var files []target.UserFile
	for _, path := range args[1:] {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		files = append(files, target.UserFile{Path: path, Text: text})
	}
	variants, err := Read(files, System(args[0]), "")
	if err != nil {
		return err.Error()
	}
	var texts []string
	for _, input := range variants {
		if text := formatScopes(input.Scopes); !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, "\nor\n")
}

func formatScopes(scopes []Scope) string {
	var lines []string
	for _, s := range scopes {
		line := s.String()
		for _, key := range slices.Sorted(maps.Keys(s.Values)) {
			v := s.Values[key]
			line += fmt.Sprintf(" %s=%s@%s%d", key, v.Text, strings.TrimPrefix(v.At.File+":", s.At.File+":"), v.At.Line)
			line += strings.TrimSuffix("?"+v.Unresolved, "?") + strings.TrimSuffix("~"+v.Assumed, "~")
			if v.Default {
				line += "*"
			}
		}
		lines = append(append(lines, line), s.Reader().IgnoredSettingNotes("min.insync.replicas")...)
		if s.Storage.Ephemeral {
			lines = append(lines, fmt.Sprint("ephemeral@", s.Storage.At.Line))
		}
		for _, gap := range s.Gaps {
			lines = append(lines, gap.String())
		}
	}
	return strings.Join(lines, "\n")
}

// A version ends with "?" if it is an assumption.
func TestImageVersion(t *testing.T) {
	for system, cases := range map[System]map[string]string{
		Kafka: {
			"apache/kafka:4.1.0": "4.1.0", "apache/kafka:latest": "", "apache/kafka:3.9.1@sha256:ab": "3.9.1",
			"confluentinc/cp-kafka:7.6.1": "3.6", "confluentinc/cp-server:6.2.0-1-ubi8": "2.8", "confluentinc/cp-kafka:8.0.0.arm64": "4.0",
			"hub:5000/bitnami/kafka:3.5.1-debian-11-r7": "3.5.1", "wurstmeister/kafka:2.13-2.8.1": "2.8.1",
			"quay.io/strimzi/kafka:0.45.0-kafka-3.9.0": "3.9.0", "shop/kafka:5.2": "", "shop/kafka:1.2": "", "shop/kafka:3.2": "3.2?",
			"wurstmeister/kafka:2.11-0.11.0.3": "0.11.0", "bitnami/kafka:3": "3.0?",
		},
		NATS: {
			"nats:2.10.18-alpine3.20": "2.10.18", "nats:2.10-alpine": "2.10?", "nats:2.11-3.20": "2.11?", "nats:2": "", "nats:alpine3.20": "",
			"nats@sha256:21ab": "", "hub:5000/nats": "", "synadia/nats-server:v2.10.20": "2.10.20?", "shop/nats:1.0.3": "", "shop/bus:2.1.0": "",
		},
		Redis: {
			"redis:7.2.11-bookworm": "7.2.11", "redis:7": "7.0?", "bitnami/redis-cluster:7.0.15-debian-12-r1": "7.0.15",
			"valkey/valkey:8.1.1": "7.2?", "bitnami/valkey:9.0.0": "7.2?", "redis/redis-stack:7.4.0-v3": "7.4?",
		},
		RocketMQ: {"apache/rocketmq:5.3.1": "5.3.1", "foxiswho/rocketmq:broker-4.5.1": "4.5.1", "shop/rocketmq:1.0.0": ""},
	} {
		for image, want := range cases {
			got, _ := lookup(imageVersion(system, Value{Text: image}), KeyVersion)
			if got.Caveat != "" {
				got.Text += "?"
			}
			require.Equal(t, want, got.Text, image)
		}
	}
}

func TestReaderRejectsUnusableValues(t *testing.T) {
	for value, want := range map[string]string{"${ISR}": "depends on ISR", "2 # two": "a comment needs", "0": "a number from 1"} {
		input, err := Read([]target.UserFile{{Path: "f", Text: []byte("log.dirs=C:\\ \nmin.insync.replicas=" + value)}}, Kafka, "")
		require.NoError(t, err)
		r := input[0].Scopes[0].Reader()
		r.PositiveInt("min.insync.replicas", 1)
		require.ErrorContains(t, r.Err(), "f, line 2: ")
		require.ErrorContains(t, r.Err(), want)
	}
}
