package yamlfile

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/internal/output/text"
)

// MaxBytes limits the size of an input. The package comment states all limits.
const MaxBytes = 16 << 20

const (
	maxSeparators = 2_000_000
	maxKeys       = 10_000 // in one map: the library compares each pair of them

	// These apply to all documents together, with each alias replaced by its value.
	maxValues        = 1_000_000
	maxDepth         = 100
	maxExpandedBytes = 64 << 20
)

// checkSize runs before the parser, which cannot be stopped within a document and needs about 200
// bytes for each value. Every value follows a separator, so their number bounds that memory.
func checkSize(input string) error {
	if len(input) > MaxBytes {
		return fmt.Errorf("the YAML is larger than %d MiB", MaxBytes>>20)
	}
	separators := max(strings.Count(input, "\n"), strings.Count(input, "\r"))
	for _, s := range []string{",", "[", "{", "- ", "? "} {
		separators += strings.Count(input, s)
	}
	if separators > maxSeparators {
		return fmt.Errorf("the YAML has more than %s lines, commas, brackets and list items", text.Thousands(maxSeparators))
	}
	return nil
}

// expansion is the size of the values visited so far.
type expansion struct{ values, bytes int }

// add counts n and everything below it. A value is also charged for the keys that lead to it
// (pathBytes), because readers flatten nested keys to names such as a.b.c.
func (e *expansion) add(n *yaml.Node, depth, pathBytes int) *Error {
	if n.Kind == yaml.AliasNode {
		err := e.add(n.Alias, depth, pathBytes)
		if err != nil {
			err.Line = n.Line
		}
		return err
	}
	e.values++
	e.bytes += pathBytes + len(n.Value)
	switch {
	case e.values > maxValues:
		return errorAt(n.Line, "the YAML expands to more than %s keys and values", text.Thousands(maxValues))
	case e.bytes > maxExpandedBytes:
		return errorAt(n.Line, "the YAML expands to more than %d MiB", maxExpandedBytes>>20)
	case depth > maxDepth:
		return errorAt(n.Line, "the YAML expands to more than %d levels", maxDepth)
	case n.Kind == yaml.MappingNode && len(n.Content) > 2*maxKeys:
		return errorAt(n.Line, "this map has more than %s keys", text.Thousands(maxKeys))
	}
	for i, child := range n.Content {
		path := pathBytes
		if n.Kind == yaml.MappingNode {
			if i%2 == 0 {
				path = 0 // the value that follows pays for the path
			} else {
				path += len(resolve(n.Content[i-1]).Value)
			}
		}
		if err := e.add(child, depth+1, path); err != nil {
			return err
		}
	}
	return nil
}
