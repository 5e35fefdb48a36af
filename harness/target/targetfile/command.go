package targetfile

import (
	"fmt"
	"slices"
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

func (c *command) isGiven() bool { return c.program.text != "" }

// format has the commands that prepare an empty disk: one for the broker that creates the cluster, and one
// for the others. A single command serves both.
type format struct {
	bootstrap, join command
	isByRole        bool
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (f *format) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind != yaml.MappingNode {
		err := n.Decode(&f.join)
		f.bootstrap = f.join
		return err
	}
	f.isByRole = true
	roles := map[string]*command{"bootstrap": &f.bootstrap, "join": &f.join}
	for pair := range slices.Chunk(n.Content, 2) {
		key := scalar{pair[0].Value, pair[0].Line}
		c, isKnown := roles[key.text]
		if !isKnown {
			return key.unknownValueError("format key", sortedKeys(roles))
		}
		if c.isGiven() {
			return key.errorf("format has two %s commands", key.text)
		}
		if err := pair[1].Decode(c); err != nil {
			return err
		}
	}
	return nil
}
