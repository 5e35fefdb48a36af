package planfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"
)

// This file walks YAML nodes, and adds the line and the key to errors.

// lineError is an error that already names its line.
type lineError struct{ error }

// eachKey calls visit for each key of a mapping, in sorted order. Aliases and merges are resolved.
func eachKey(n *yaml.Node, visit func(key string, value *yaml.Node) error) error {
	if n.Kind != yaml.MappingNode {
		return lineError{fmt.Errorf("line %d: bad value (want keys and values)", n.Line)}
	}
	var values map[string]yaml.Node
	if err := n.Decode(&values); err != nil {
		return lineError{err}
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		value := values[key]
		if err := visit(key, unalias(&value)); errors.As(err, new(lineError)) {
			return err
		} else if err != nil {
			return lineError{fmt.Errorf("line %d: %s: %w", value.Line, key, err)}
		}
	}
	return nil
}

// eachEntry calls visit for each entry of a list. A null value is an empty list.
func eachEntry(n *yaml.Node, visit func(entry *yaml.Node) error) error {
	if n.Kind != yaml.SequenceNode && n.ShortTag() != "!!null" {
		return errors.New("bad value (want a list)")
	}
	for _, entry := range n.Content {
		if err := visit(unalias(entry)); err != nil {
			return err
		}
	}
	return nil
}

func unalias(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isString(n *yaml.Node) bool { return n.ShortTag() == "!!str" }

// asList wraps a single string in a list, and returns any other value unchanged.
func asList(n *yaml.Node) *yaml.Node {
	if isString(n) {
		return &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{n}}
	}
	return n
}

func decode(n *yaml.Node, into any, want string) error {
	if n.Decode(into) != nil {
		return fmt.Errorf("bad value %q (want %s)", n.Value, want)
	}
	return nil
}

// setStored sets the struct field with the given JSON name, so a file can use all keys of a plan as
// it is stored in a run's manifest.
func setStored(into any, key string, n *yaml.Node) error {
	var value any
	if err := n.Decode(&value); err != nil {
		return err
	}
	b, err := json.Marshal(map[string]any{key: value})
	if err != nil {
		return err
	}
	return decodeJSON(b, into)
}

func decodeJSON(b []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return fmt.Errorf("%w (want strikes with the keys that docs/plans.md lists, such as fault, at, for and nodes)", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after the end of the plan")
	}
	return nil
}
