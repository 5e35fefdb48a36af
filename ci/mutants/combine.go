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

// Building a binary takes longer than catching most mutants. All mutants that change only function
// bodies therefore share one binary. It contains the original of each changed function and one
// variant per mutant, and an environment variable selects between them. A mutant that changes
// anything else gets a separate binary.

// mutantEnvVar selects the active mutants in the shared binary, separated by commas. If it is unset,
// the broker is unmodified.
const mutantEnvVar = "ASSAY_MUTANT"

// selectorSource is added to each changed package. Its arguments are the package and mutantEnvVar.
const selectorSource = `package %s

import (
	"os"
	"slices"
	"strings"
)

var activeMutants = strings.Split(os.Getenv(%q), ",")

func activeMutantAmong(ids ...string) (active string) {
	for _, id := range ids {
		if !slices.Contains(activeMutants, id) {
			continue
		}
		if active != "" {
			panic("the mutants " + active + " and " + id + " change the same function")
		}
		active = id
	}
	return active
}
`

// source is a parsed file.
type source struct {
	pkg        string
	text       string
	fset       *token.FileSet
	funcs      map[string]*ast.FuncDecl // by receiver and name
	otherDecls string                   // source text of the non-function declarations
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
			s.otherDecls += s.nodeText(d) + "\n"
			continue
		}
		key := f.Name.Name
		if f.Recv != nil {
			key = s.nodeText(f.Recv.List[0].Type) + "." + key
		}
		s.funcs[key] = f
	}
	return s, nil
}

func (s *source) offset(pos token.Pos) int { return s.fset.Position(pos).Offset }

// nodeText returns the source text of an AST node.
func (s *source) nodeText(n ast.Node) string { return s.text[s.offset(n.Pos()):s.offset(n.End())] }

// renameFunc returns the text of a function under another name.
func (s *source) renameFunc(f *ast.FuncDecl, name string) string {
	return s.text[s.offset(f.Pos()):s.offset(f.Name.Pos())] + name + s.text[s.offset(f.Name.End()):s.offset(f.End())]
}

// changedFuncs returns the keys of the functions whose bodies differ. ok is false when anything
// else differs, too.
func changedFuncs(old, new *source) (keys []string, ok bool) {
	if old.otherDecls != new.otherDecls || len(old.funcs) != len(new.funcs) {
		return nil, false
	}
	for key, original := range old.funcs {
		mutated := new.funcs[key]
		if mutated == nil || mutated.Body == nil || old.nodeText(original.Type) != new.nodeText(mutated.Type) {
			return nil, false
		}
		if old.nodeText(original) == new.nodeText(mutated) {
			continue
		}
		if original.Type.TypeParams != nil {
			return nil, false
		}
		keys = append(keys, key)
	}
	return keys, true
}

// combinedFile is a source file with the function variants of all mutants that change it.
type combinedFile struct {
	*source
	variants map[string]map[string]string // source text, by function key and mutant ID
}

// variantName returns the name of a mutant's copy of a function. An empty id denotes the original.
func variantName(f *ast.FuncDecl, id string) string {
	return f.Name.Name + "__" + strings.NewReplacer("-", "_", ".", "_").Replace(id)
}

// combine returns the changed source files of the shared binary, and which mutant IDs it includes.
func combine(root string, all []*mutant) (files map[string]string, included map[string]bool, err error) {
	parsed, included := make(map[string]*combinedFile), make(map[string]bool)
	for _, m := range all {
		changed, err := m.mutate(root)
		if err != nil {
			continue // the separate build reports any error
		}
		if included[m.ID], err = addMutant(root, parsed, m, changed); err != nil {
			return nil, nil, err
		}
	}
	files = make(map[string]string)
	for file, c := range parsed {
		if len(c.variants) == 0 {
			continue
		}
		files[file] = c.render()
		dir := path.Dir(file)
		files[path.Join(dir, "planted_bug.go")] = fmt.Sprintf(selectorSource, c.pkg, mutantEnvVar)
	}
	return files, included, nil
}

// addMutant adds a mutant's function variants to the files that it changes. If the mutant changes
// more than function bodies, it adds nothing and returns false.
func addMutant(root string, parsed map[string]*combinedFile, m *mutant, changed map[string]string) (ok bool, err error) {
	type change struct {
		file *combinedFile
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
			original, err := parseSource(file, text)
			if err != nil {
				return false, err
			}
			parsed[file] = &combinedFile{source: original, variants: make(map[string]map[string]string)}
		}
		mutated, err := parseSource(file, text)
		if err != nil {
			return false, nil //nolint:nilerr // the separate build reports the error
		}
		keys, ok := changedFuncs(parsed[file].source, mutated)
		if !ok {
			return false, nil
		}
		changes = append(changes, change{file: parsed[file], new: mutated, keys: keys})
	}
	for _, c := range changes {
		for _, key := range c.keys {
			if c.file.variants[key] == nil {
				c.file.variants[key] = make(map[string]string)
			}
			f := c.new.funcs[key]
			c.file.variants[key][m.ID] = c.new.renameFunc(f, variantName(f, m.ID))
		}
	}
	return true, nil
}

// render returns the text of the file with its variants.
func (c *combinedFile) render() string {
	keys := slices.SortedFunc(maps.Keys(c.variants), func(a, b string) int {
		return c.offset(c.funcs[b].Pos()) - c.offset(c.funcs[a].Pos())
	})
	text := c.text
	for _, key := range keys { // in reverse order, so that offsets stay valid
		f, ids := c.funcs[key], slices.Sorted(maps.Keys(c.variants[key]))
		parts := []string{c.dispatcher(f, ids), c.renameFunc(f, variantName(f, ""))}
		for _, id := range ids {
			parts = append(parts, c.variants[key][id])
		}
		text = text[:c.offset(f.Pos())] + strings.Join(parts, "\n\n") + text[c.offset(f.End()):]
	}
	return text
}

// dispatcher returns the source of a function that replaces f and calls the active mutant's
// variant.
func (c *combinedFile) dispatcher(f *ast.FuncDecl, ids []string) string {
	var params, args, results []string
	for _, field := range f.Type.Params.List {
		for range max(1, len(field.Names)) {
			arg := fmt.Sprint("p", len(args))
			params = append(params, arg+" "+c.nodeText(field.Type))
			if _, variadic := field.Type.(*ast.Ellipsis); variadic {
				arg += "..."
			}
			args = append(args, arg)
		}
	}
	if f.Type.Results != nil {
		for _, field := range f.Type.Results.List {
			for range max(1, len(field.Names)) {
				results = append(results, c.nodeText(field.Type))
			}
		}
	}
	recv, qualifier := "", ""
	if f.Recv != nil {
		recv, qualifier = "(self "+c.nodeText(f.Recv.List[0].Type)+") ", "self."
	}
	call := func(id string) string {
		text := fmt.Sprintf("%s%s(%s)", qualifier, variantName(f, id), strings.Join(args, ", "))
		if len(results) > 0 {
			return "return " + text
		}
		return text + "\n\t\treturn"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "func %s%s(%s) (%s) {\n\tswitch activeMutantAmong(%#v...) {\n",
		recv, f.Name.Name, strings.Join(params, ", "), strings.Join(results, ", "), ids)
	for _, id := range ids {
		fmt.Fprintf(&b, "\tcase %q:\n\t\t%s\n", id, call(id))
	}
	fmt.Fprintf(&b, "\tdefault:\n\t\t%s\n\t}\n}", call(""))
	return b.String()
}
