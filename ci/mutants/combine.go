package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"slices"
	"strings"
)

// Building a binary takes longer than most mutants live. So all those that only change bodies of
// functions go into one: each changed function stands there once as it is and once for each mutant,
// and the variable below chooses. A mutant that changes anything else gets a binary of its own.

// chooser is the environment variable that names the mutant in a binary that has several; without
// it the broker is as it is.
const chooser = "ASSAY_MUTANT"

// source is a parsed file.
type source struct {
	pkg   string
	text  string
	fset  *token.FileSet
	funcs map[string]*ast.FuncDecl // by receiver and name
	rest  string                   // all other declarations
}

func parseSource(name, text string) (*source, error) {
	s := &source{text: text, fset: token.NewFileSet(), funcs: make(map[string]*ast.FuncDecl)}
	file, err := parser.ParseFile(s.fset, name, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	s.pkg = file.Name.Name
	for _, d := range file.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok {
			s.rest += s.of(d) + "\n"
			continue
		}
		key := f.Name.Name
		if f.Recv != nil {
			key = s.of(f.Recv.List[0].Type) + "." + key
		}
		s.funcs[key] = f
	}
	return s, nil
}

func (s *source) offset(at token.Pos) int { return s.fset.Position(at).Offset }

// of returns the text of a node.
func (s *source) of(n ast.Node) string { return s.text[s.offset(n.Pos()):s.offset(n.End())] }

// renamed returns the text of a function under another name.
func (s *source) renamed(f *ast.FuncDecl, name string) string {
	return s.text[s.offset(f.Pos()):s.offset(f.Name.Pos())] + name + s.text[s.offset(f.Name.End()):s.offset(f.End())]
}

// changedFuncs returns the keys of the functions whose bodies differ. ok is false when anything
// else differs, too.
func changedFuncs(old, new *source) (keys []string, ok bool) {
	if old.rest != new.rest || len(old.funcs) != len(new.funcs) {
		return nil, false
	}
	for key, was := range old.funcs {
		is := new.funcs[key]
		if is == nil || is.Body == nil || old.of(was.Type) != new.of(is.Type) {
			return nil, false
		}
		if old.of(was) == new.of(is) {
			continue
		}
		if was.Type.TypeParams != nil {
			return nil, false
		}
		keys = append(keys, key)
	}
	return keys, true
}

// combined is a file in which mutants live side by side.
type combined struct {
	*source
	variants map[string]map[string]string // by key of the function, then by id: a function named by variant
}

// variant is the name of a mutant's own copy of a function. "" is the function as it is.
func variant(f *ast.FuncDecl, id string) string {
	return f.Name.Name + "__" + strings.NewReplacer("-", "_", ".", "_").Replace(id)
}

// combine returns the files of a program that has every mutant it can have, and the ids of those.
func combine(root string, all []*mutant) (files map[string]string, in map[string]bool, err error) {
	parsed, in := make(map[string]*combined), make(map[string]bool)
	for _, m := range all {
		changed, err := m.mutate(root)
		if m.ofJudge() || err != nil {
			continue // it is built alone, which tells the error
		}
		if in[m.ID], err = join(root, parsed, m, changed); err != nil {
			return nil, nil, err
		}
	}
	files = make(map[string]string)
	for file, c := range parsed {
		if len(c.variants) == 0 {
			continue
		}
		files[file] = c.write()
		dir := path.Dir(file)
		files[path.Join(dir, "planted_bug.go")] = fmt.Sprintf("package %s\n\nimport \"os\"\n\nvar plantedBug = os.Getenv(%q)\n", c.pkg, chooser)
	}
	return files, in, nil
}

// join adds a mutant to the files that it changes. ok is false, and nothing is added, when it does
// more than to change functions.
func join(root string, parsed map[string]*combined, m *mutant, changed map[string]string) (ok bool, err error) {
	type change struct {
		file *combined
		new  *source
		keys []string
	}
	var changes []change
	for file, text := range changed {
		if parsed[file] == nil {
			text, err := readSource(root, file)
			if err != nil {
				return false, err
			}
			was, err := parseSource(file, text)
			if err != nil {
				return false, err
			}
			parsed[file] = &combined{source: was, variants: make(map[string]map[string]string)}
		}
		is, err := parseSource(file, text)
		if err != nil {
			return false, nil //nolint:nilerr // it is built alone, which tells the error
		}
		keys, ok := changedFuncs(parsed[file].source, is)
		if !ok {
			return false, nil
		}
		changes = append(changes, change{file: parsed[file], new: is, keys: keys})
	}
	for _, c := range changes {
		for _, key := range c.keys {
			if c.file.variants[key] == nil {
				c.file.variants[key] = make(map[string]string)
			}
			f := c.new.funcs[key]
			c.file.variants[key][m.ID] = c.new.renamed(f, variant(f, m.ID))
		}
	}
	return true, nil
}

// write returns the text of the file with its variants.
func (c *combined) write() string {
	keys := slices.SortedFunc(maps.Keys(c.variants), func(a, b string) int { return c.offset(c.funcs[b].Pos()) - c.offset(c.funcs[a].Pos()) })
	text := c.text
	for _, key := range keys { // from the last to the first, so that offsets stay right
		f, ids := c.funcs[key], slices.Sorted(maps.Keys(c.variants[key]))
		parts := []string{c.choice(f, ids), c.renamed(f, variant(f, ""))}
		for _, id := range ids {
			parts = append(parts, c.variants[key][id])
		}
		text = text[:c.offset(f.Pos())] + strings.Join(parts, "\n\n") + text[c.offset(f.End()):]
	}
	return text
}

// choice returns a function that calls the variant of the chosen mutant.
func (c *combined) choice(f *ast.FuncDecl, ids []string) string {
	var params, args, results []string
	for _, field := range f.Type.Params.List {
		for range max(1, len(field.Names)) {
			arg := fmt.Sprint("p", len(args))
			params = append(params, arg+" "+c.of(field.Type))
			if _, variadic := field.Type.(*ast.Ellipsis); variadic {
				arg += "..."
			}
			args = append(args, arg)
		}
	}
	if f.Type.Results != nil {
		for _, field := range f.Type.Results.List {
			for range max(1, len(field.Names)) {
				results = append(results, c.of(field.Type))
			}
		}
	}
	recv, on := "", ""
	if f.Recv != nil {
		recv, on = "(self "+c.of(f.Recv.List[0].Type)+") ", "self."
	}
	call := func(id string) string {
		text := fmt.Sprintf("%s%s(%s)", on, variant(f, id), strings.Join(args, ", "))
		if len(results) > 0 {
			return "return " + text
		}
		return text + "\n\t\treturn"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "func %s%s(%s) (%s) {\n\tswitch plantedBug {\n", recv, f.Name.Name, strings.Join(params, ", "), strings.Join(results, ", "))
	for _, id := range ids {
		fmt.Fprintf(&b, "\tcase %q:\n\t\t%s\n", id, call(id))
	}
	fmt.Fprintf(&b, "\tdefault:\n\t\t%s\n\t}\n}", call(""))
	return b.String()
}
