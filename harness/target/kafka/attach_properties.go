package kafka

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/assay-project/assay/harness/target/internal/saved"
)

// This file reads a client.properties, in Java's spelling or in librdkafka's. The file has secrets,
// so errors name keys and lines, and never a value that may be one.

// properties are the settings of a file.
type properties struct {
	path string
	dir  string // from which relative paths count first
	// values are as written. Java's clients resolve backslashes in them, and librdkafka's do not: so
	// a key is read with java or with plain, by who knows it.
	values map[string]string
}

// readProperties reads a file. An empty path has no settings.
func readProperties(path, dir string) (*properties, error) {
	p := &properties{path: path, dir: dir, values: make(map[string]string)}
	if path == "" {
		return p, nil
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("--client-config: %w", err)
	}
	return p, p.parse(b)
}

// parse follows java.util.Properties.load. It is stricter about lines that are no setting: such a
// line is often the rest of sasl.jaas.config, after a line that lacks its backslash.
func (p *properties) parse(b []byte) error {
	setting := regexp.MustCompile(`^([A-Za-z][\w.-]*)(?:\s*[=:]\s*|\s+|$)(.*)$`)
	lines := regexp.MustCompile(`\r\n|\r|\n`).Split(saved.Text(b), -1)
	for i := 0; i < len(lines); i++ {
		first, line := i+1, strings.TrimSpace(lines[i])
		if line == "" || strings.ContainsRune("#![", rune(line[0])) { // [default] heads some files
			continue
		}
		for saved.Continues(line) && !isPlain(line) {
			if line = line[:len(line)-1]; i+1 < len(lines) {
				i++
				line += strings.TrimSpace(lines[i])
			}
		}
		m := setting.FindStringSubmatch(line)
		switch {
		case m == nil:
			return p.errorf("line %d is no setting (want key=value)", first)
		case m[1] == "username" || m[1] == "password":
			return p.errorf("line %d is a part of sasl.jaas.config: end the line before it with a backslash", first)
		}
		p.values[m[1]] = m[2]
	}
	p.unquote()
	return nil
}

// unquote removes the quotes that people put around values, as in a shell. Kafka's clients take
// them literally, so a password keeps its quotes, unless the file is none that they could use.
func (p *properties) unquote() {
	quoted := regexp.MustCompile(`^(".*"|'.*')$`).MatchString
	all := quoted(p.values["security.protocol"])
	for key, value := range p.values {
		if quoted(value) && (all || !strings.HasSuffix(key, ".password")) {
			p.values[key] = value[1 : len(value)-1]
		}
	}
}

// isPlain reports whether a line has librdkafka's password, which may end with a backslash.
func isPlain(line string) bool { return strings.HasPrefix(line, "sasl.password") }

func (p *properties) errorf(format string, args ...any) error {
	return fmt.Errorf("%s: %w", p.path, fmt.Errorf(format, args...))
}

// plain returns the value of a key as librdkafka reads it.
func (p *properties) plain(key string) string { return p.values[key] }

// java returns the value of a key as Java's clients read it.
func (p *properties) java(key string) string {
	var units []uint16
	for _, part := range regexp.MustCompile(`(?s)\\u[0-9a-fA-F]{4}|\\.|[^\\]+`).FindAllString(p.values[key], -1) {
		escaped, is := strings.CutPrefix(part, `\`)
		if is && len(escaped) == 5 {
			unit, _ := strconv.ParseUint(escaped[1:], 16, 16) // the expression has checked it
			units = append(units, uint16(unit))
			continue
		}
		if control, ok := map[string]string{"t": "\t", "n": "\n", "r": "\r", "f": "\f"}[escaped]; is && ok {
			escaped = control
		}
		units = append(units, utf16.Encode([]rune(escaped))...)
	}
	return strings.TrimSpace(string(utf16.Decode(units)))
}

// locate returns the path of a file that a setting names. A relative one counts from the working
// directory, as for Kafka's own tools, or else from the directory of the properties.
func (p *properties) locate(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	beside := filepath.Join(filepath.Dir(p.path), path)
	if _, err := os.Stat(filepath.Join(p.dir, path)); errors.Is(err, fs.ErrNotExist) {
		return beside
	}
	return filepath.Join(p.dir, path)
}
