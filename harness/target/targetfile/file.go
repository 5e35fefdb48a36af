package targetfile

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/internal/output/usage"
)

// file is the content of a target file: a YAML description of how to run a user's own system under
// test. docs/target-file.md describes the keys.
type file struct {
	Broker    node `yaml:",inline"`
	Protocol  scalar
	Mode      scalar
	Nodes     scalar
	Guarantee scalar
	Reads     scalar
	Observers yaml.Node // unlike a scalar, it has a line even if the value is empty
	Exits     yaml.Node
	Restarts  scalar `yaml:"restarts-after"`
	Version   scalar
	Fetch     scalar
	Election  scalar `yaml:"election-timeout"`
	Queue     queueKeys
	Options   map[string]scalar
	Auxiliary map[string]node
}

// scalar is a value with its position. The line is 0 if the value is absent.
type scalar struct {
	text string
	line int
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (s *scalar) UnmarshalYAML(n *yaml.Node) error {
	*s = scalar{n.Value, n.Line}
	if n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
		s.line++
	}
	if n.Kind != yaml.ScalarNode {
		return s.errorf("want a single value (quote it if it starts with {{)")
	}
	return nil
}

// joinList returns a single value, or the values of a list separated by commas.
func joinList(n *yaml.Node) (joined scalar, err error) {
	if n.Kind != yaml.SequenceNode {
		err = n.Decode(&joined)
		return scalar{joined.text, n.Line}, err
	}
	var items []scalar
	err = n.Decode(&items)
	for _, item := range items {
		joined.text += "," + item.text
	}
	return scalar{strings.TrimPrefix(joined.text, ","), n.Line}, err
}

func (s *scalar) errorf(format string, args ...any) error {
	return fmt.Errorf("line %d: %w", max(s.line, 1), fmt.Errorf(format, args...))
}

// unknownValueError returns the error for a value that is not among the valid ones.
func (s *scalar) unknownValueError(key string, valid []string) error {
	if s.text == "" {
		return s.errorf("%s is missing (want one of %s)", key, strings.Join(valid, ", "))
	}
	return s.errorf("%w", usage.Unknown(key, s.text, valid))
}

// checkOptional returns an error if the value is given, and is not among the valid ones.
func (s *scalar) checkOptional(key string, valid ...string) error {
	if s.text == "" || slices.Contains(valid, s.text) {
		return nil
	}
	return s.unknownValueError(key, valid)
}

func (s *scalar) parseInt(name string, limit int) (int, error) {
	n, err := strconv.Atoi(s.text)
	if err != nil || n < 1 || n > limit {
		return 0, s.errorf("%s is %q (want 1 to %d)", name, s.text, limit)
	}
	return n, nil
}

// parseDuration parses the value as a duration. It returns 0 if the value is absent.
func (s *scalar) parseDuration() (time.Duration, error) {
	d, err := time.ParseDuration(cmp.Or(s.text, "0"))
	if err != nil || d < 0 || d > time.Hour {
		return 0, s.errorf("invalid duration %q (want one such as 30s, up to 1h)", s.text)
	}
	return d, nil
}
