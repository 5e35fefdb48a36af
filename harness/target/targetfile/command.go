package targetfile

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
)

// command is a command line, written as one string or as a list.
type command struct {
	program scalar
	args    []scalar
	split   bool // the arguments are split at white space after rendering
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (c *command) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.SequenceNode {
		if err := n.Decode(&c.args); err != nil {
			return err
		}
	} else {
		var s scalar
		if err := n.Decode(&s); err != nil {
			return err
		}
		if words := strings.Fields(s.text); len(words) > 0 {
			_, rest, _ := strings.Cut(s.text, words[0])
			c.args, c.split = []scalar{{words[0], s.line}, {rest, s.line}}, true
		}
	}
	if len(c.args) == 0 || c.args[0].text == "" || strings.ContainsAny(c.args[0].text, `{"'`) {
		return fmt.Errorf("line %d: a command must start with a program, without a template or quotes", n.Line)
	}
	c.program, c.args = c.args[0], c.args[1:]
	return nil
}
