package kafka

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/text/encoding/charmap"

	"github.com/assay-project/assay/internal/files/textfile"
	"github.com/assay-project/assay/internal/files/userfile"
)

// This file reads a client.properties file in the format of the Java client or of librdkafka. The
// file contains secrets, so errors mention keys and line numbers, but never a value that may be
// secret.

// clientProperties holds the settings of a client.properties file.
type clientProperties struct {
	path string
	dir  string // the first directory that relative paths are resolved against
	// values and javaValues hold the values with their escapes. Without a byte order mark, the Java
	// client decodes the file as ISO 8859-1, whereas librdkafka takes the bytes. Java's keys are
	// read with javaValue, and librdkafka's keys with rawValue.
	values, javaValues map[string]string

	variables map[string]string // values from config.providers, by "${...}"
}

// readProperties reads a client.properties file. If path is empty, the result has no settings.
func readProperties(path, dir string) (*clientProperties, error) {
	p := &clientProperties{path: path, dir: dir}
	if path == "" {
		return p, nil
	}
	b, err := readSettingsFile(path)
	if err != nil {
		return nil, fmt.Errorf("--client-config: %w", err)
	}
	if err := p.parse(b); err != nil {
		return nil, err
	}
	return p, p.resolveVariables()
}

func readSettingsFile(path string) ([]byte, error) {
	const limit = 4 << 20
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if len(b) > limit {
		return nil, fmt.Errorf("the file exceeds %d MiB", limit>>20)
	}
	return b, err
}

func (p *clientProperties) parse(b []byte) (err error) {
	if p.values, err = p.parseText(textfile.Decode(b, nil)); err == nil {
		p.javaValues, err = p.parseText(textfile.Decode(b, charmap.ISO8859_1))
	}
	return err
}

// parseText is stricter than Java about lines that are not settings. Such a line is often the rest
// of sasl.jaas.config, after a line that lacks its backslash.
func (p *clientProperties) parseText(text []byte) (map[string]string, error) {
	values := make(map[string]string)
	validKey := regexp.MustCompile(`^[A-Za-z][\w.-]*$`)
	for _, entry := range userfile.ParseProperties(string(text), clientContinuation) {
		switch {
		case strings.HasPrefix(entry.Key, "["): // some files start with [default]
		case !validKey.MatchString(entry.Key):
			return nil, p.errorf("line %d is not a setting (want key=value)", entry.Line)
		case entry.Key == "username" || entry.Key == "password":
			return nil, p.errorf("line %d is part of sasl.jaas.config: end the previous line with a backslash", entry.Line)
		default:
			values[entry.Key] = strings.TrimRightFunc(entry.Raw, isJavaSpace)
		}
	}
	unquoteValues(values)
	return values, nil
}

// isJavaSpace reports whether String.trim removes r. It keeps U+00A0, which in ISO 8859-1 is also
// the last byte of some UTF-8 characters.
func isJavaSpace(r rune) bool { return r <= ' ' }

// unquoteValues removes shell-style quotes around values. Kafka's clients take quotes literally, so
// a password keeps them, unless security.protocol is quoted too: no Kafka client could use such a
// file as written.
func unquoteValues(values map[string]string) {
	quoted := regexp.MustCompile(`^(".*"|'.*')$`).MatchString
	unquoteAll := quoted(values["security.protocol"])
	for key, value := range values {
		if quoted(value) && (unquoteAll || !strings.HasSuffix(key, ".password")) {
			values[key] = value[1 : len(value)-1]
		}
	}
}

// clientContinuation tolerates spaces after the backslash. It never continues librdkafka's
// sasl.password, which may end with a backslash.
func clientContinuation(line string) (head string, continues bool) {
	head, continues = userfile.Backslash(strings.TrimFunc(line, isJavaSpace))
	return head, continues && !strings.HasPrefix(line, "sasl.password")
}

func (p *clientProperties) errorf(format string, args ...any) error {
	return fmt.Errorf("%s: %w", p.path, fmt.Errorf(format, args...))
}

// rawValue returns the value of a key as librdkafka reads it.
func (p *clientProperties) rawValue(key string) string { return p.expand(p.values[key]) }

// javaValue returns the value of a key as Kafka's tools read it: see Utils.loadProps.
func (p *clientProperties) javaValue(key string) string {
	return strings.TrimFunc(p.expand(userfile.Unescape(p.javaValues[key])), isJavaSpace)
}

// formatForError formats a setting whose value is a name, such as a class, for an error message. It
// never shows a value from a config provider.
func (p *clientProperties) formatForError(key string) string {
	return key + "=" + leadingName(p.values[key])
}

// leadingName cuts off any text after a name, because that may be another setting with a secret.
func leadingName(text string) string {
	return regexp.MustCompile(`(?s)[^\w.-].*`).ReplaceAllString(text, "...")
}

// withoutPath removes the path from an error about a file that a setting names. The "path" may be a
// misplaced key or password, or be joined with the next line.
func withoutPath(err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return pathErr.Err
	}
	return err
}

// resolvePath resolves a file path from a setting. A relative path is resolved against the working
// directory, as in Kafka's own tools. If no such file exists, it is resolved against the directory
// of the properties file.
func (p *clientProperties) resolvePath(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	siblingPath := filepath.Join(filepath.Dir(p.path), path)
	if _, err := os.Stat(filepath.Join(p.dir, path)); errors.Is(err, fs.ErrNotExist) {
		return siblingPath
	}
	return filepath.Join(p.dir, path)
}
