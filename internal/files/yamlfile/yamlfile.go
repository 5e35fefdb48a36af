// Package yamlfile is the only reader of YAML in assay. It limits what a file can expand to, and
// drops no document that has content. Its errors name the line and quote no value, because a
// mistyped line may hold a password.
//
// One file may have at most:
//
//   - 16 MiB;
//   - 2,000,000 lines, commas, opening brackets and list items;
//   - 10,000 keys in one map;
//   - 1,000,000 keys and values, with aliases expanded;
//   - 64 MiB with aliases expanded, counting each value with the keys that lead to it;
//   - 100 levels of nesting.
package yamlfile

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/internal/files/textfile"
)

// ErrEmpty means that the input has only white space, comments and empty documents.
var ErrEmpty = errors.New("it is empty")

// Documents returns the root of each document that is not empty. Callers may follow aliases without
// a limit of their own. Repeated keys are allowed, as in Helm and Compose 1.
func Documents(text string) ([]*yaml.Node, error) {
	if err := checkSize(text); err != nil {
		return nil, err
	}
	text = string(textfile.Decode([]byte(text), nil))
	var roots []*yaml.Node
	var size expansion
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return roots, nil
		} else if err != nil {
			return nil, syntaxError(text, err)
		}
		root := document.Content[0]
		if err := size.add(root, 0, 0); err != nil {
			return nil, err
		}
		if !isEmpty(root) {
			roots = append(roots, root)
		}
	}
}

// Document returns the root of the only document. A second document or a repeated key is an error.
func Document(text string) (*yaml.Node, error) {
	roots, err := Documents(text)
	switch {
	case err != nil:
		return nil, err
	case len(roots) == 0:
		return nil, ErrEmpty
	case len(roots) > 1:
		return nil, errorAt(roots[1].Line, "a second YAML document starts here (want one)")
	}
	return roots[0], checkDecodable(roots[0])
}

// Decode returns the only document as a T. An unknown key is an error.
func Decode[T any](text string) (zero T, err error) {
	if _, err := Document(text); err != nil {
		return zero, err
	}
	// Only a Decoder can reject unknown keys, so the text is parsed again.
	decoder := yaml.NewDecoder(strings.NewReader(text))
	decoder.KnownFields(true)
	var value *T
	for value == nil { // an empty document leaves it nil
		if err := decoder.Decode(&value); err != nil {
			return zero, decodeError(err)
		}
	}
	return *value, nil
}

func isEmpty(root *yaml.Node) bool {
	return root.Kind == yaml.ScalarNode && root.ShortTag() == "!!null"
}

// checkDecodable finds the mistakes that the library reports badly: it lists every pair of repeated
// keys, and gives no line for a bad tag or merge.
func checkDecodable(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode && n.Style&yaml.TaggedStyle != 0 && n.Decode(new(any)) != nil {
		return errorAt(n.Line, "the value does not fit its tag")
	}
	lines := map[string]int{}
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 {
			switch first, repeated := lines[child.Value]; {
			case resolve(child).Kind != yaml.ScalarNode:
				return errorAt(child.Line, "want a single value (quote it if it starts with {{)")
			case repeated:
				return errorAt(child.Line, "key %q is already defined at line %d", keyName(child.Value), first)
			case child.ShortTag() == "!!merge" && !mergeable(n.Content[i+1]):
				return errorAt(child.Line, "<< needs a map, or a list of maps")
			}
			lines[child.Value] = child.Line
		}
		if err := checkDecodable(child); err != nil {
			return err
		}
	}
	return nil
}

func mergeable(n *yaml.Node) bool {
	notMap := func(n *yaml.Node) bool { return resolve(n).Kind != yaml.MappingNode }
	if n.Kind == yaml.SequenceNode {
		return !slices.ContainsFunc(n.Content, notMap)
	}
	return !notMap(n)
}

func resolve(n *yaml.Node) *yaml.Node { return cmp.Or(n.Alias, n) }
