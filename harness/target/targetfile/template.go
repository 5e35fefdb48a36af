package targetfile

import (
	"fmt"
	"strings"
	"text/template/parse"
)

// expansion evaluates a subset of Go's template language. Package text/template calls methods by
// name, which would stop the linker from removing unused methods from the whole binary.
type expansion struct {
	out  strings.Builder
	tree *parse.Tree
	root any
}

// expand renders a template with values that consist of maps, lists and scalars.
func expand(text string, values map[string]any) (string, error) {
	trees, err := parse.Parse("value", text, "", "", map[string]any{"env": true, "eq": true, "ne": true, "not": true, "index": true})
	if err != nil {
		return "", err
	}
	e := &expansion{tree: trees["value"], root: values}
	err = e.write(e.tree.Root, values)
	return e.out.String(), err
}

func (e *expansion) errorAt(n parse.Node, problem string) error {
	location, source := e.tree.ErrorContext(n)
	return fmt.Errorf("template: %s: at <%s>: %s", location, source, problem)
}

func (e *expansion) write(list *parse.ListNode, dot any) (err error) {
	for i := 0; list != nil && i < len(list.Nodes) && err == nil; i++ {
		switch n := list.Nodes[i].(type) {
		case *parse.TextNode:
			e.out.Write(n.Text)
		case *parse.ActionNode:
			var v any
			if v, err = e.value(n.Pipe, dot); err == nil {
				fmt.Fprint(&e.out, v)
			}
		case *parse.IfNode:
			err = e.branch(&n.BranchNode, dot)
		case *parse.RangeNode:
			err = e.branch(&n.BranchNode, dot)
		default:
			err = e.errorAt(n, "only if, else and range are supported")
		}
	}
	return err
}

func (e *expansion) branch(n *parse.BranchNode, dot any) error {
	v, err := e.value(n.Pipe, dot)
	items, isList := v.([]any)
	switch {
	case err != nil:
		return err
	case n.NodeType == parse.NodeIf && isZero(v):
		return e.write(n.ElseList, dot)
	case n.NodeType == parse.NodeIf:
		return e.write(n.List, dot)
	case !isList:
		return e.errorAt(n.Pipe, "range needs a list")
	}
	for i := 0; i < len(items) && err == nil; i++ {
		err = e.write(n.List, items[i])
	}
	return err
}

func isZero(v any) bool { return v == false || v == 0 || v == "" }

func (e *expansion) value(node parse.Node, dot any) (any, error) {
	switch n := node.(type) {
	case *parse.StringNode:
		return n.Text, nil
	case *parse.NumberNode:
		if n.IsInt {
			return int(n.Int64), nil
		}
	case *parse.FieldNode:
		return e.lookup(n, dot, n.Ident)
	case *parse.VariableNode: // only $, because declarations are rejected
		return e.lookup(n, e.root, n.Ident[1:])
	case *parse.PipeNode:
		if len(n.Decl) == 0 && len(n.Cmds) == 1 {
			return e.call(n.Cmds[0], dot)
		}
	}
	return nil, e.errorAt(node, "unsupported expression")
}

func (e *expansion) call(n *parse.CommandNode, dot any) (any, error) {
	var args []any
	for _, arg := range n.Args[1:] {
		v, err := e.value(arg, dot)
		if err != nil {
			return nil, err
		}
		args = append(args, v)
	}
	switch name := n.Args[0].String(); {
	case len(args) == 0:
		return e.value(n.Args[0], dot)
	case name == "not" && len(args) == 1:
		return isZero(args[0]), nil
	case (name == "eq" || name == "ne") && len(args) == 2:
		return (fmt.Sprint(args[0]) == fmt.Sprint(args[1])) == (name == "eq"), nil
	case name == "index" && len(args) == 2:
		return e.lookup(n, args[0], []string{fmt.Sprint(args[1])})
	case name == "env" && len(args) == 1:
		v, err := variable(fmt.Sprint(args[0]))
		if err != nil {
			return nil, e.errorAt(n, err.Error())
		}
		return v, nil
	}
	return nil, e.errorAt(n, "wrong number of arguments")
}

func (e *expansion) lookup(n parse.Node, v any, path []string) (any, error) {
	for _, key := range path {
		found := false
		switch m := v.(type) {
		case map[string]any:
			v, found = m[key]
		case map[string]string:
			v, found = m[key]
		case map[string]int:
			v, found = m[key]
		}
		if !found {
			return nil, e.errorAt(n, fmt.Sprintf("map has no entry for key %q", key))
		}
	}
	return v, nil
}
