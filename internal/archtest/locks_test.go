package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// bubbleDirs lists the directories whose code runs in a synctest bubble. A sync.Mutex does not
// block durably there. So if a goroutine waits while holding a mutex that another goroutine needs,
// virtual time stops.
var bubbleDirs = []string{"broker", "internal/simulation/netsim", "internal/simulation/vfs", "harness", "workloads", "nemesis", "docs/guide"}

// blockingCalls are methods and functions that may wait for the network, a disk, a timer or another
// goroutine.
var blockingCalls = map[string]bool{
	"Sleep": true, "Wait": true, "Sync": true, "SyncDir": true, "ReadAt": true, "WriteAt": true, "Dial": true, "DialContext": true,
	"Accept": true, "ReadFull": true, "Flush": true, "Request": true, "Invoke": true,
}

// exemptFiles never run in a bubble, or block only in system calls to the real disk.
var exemptFiles = map[string]bool{"internal/simulation/vfs/os.go": true}

func findWaitsUnderLock(fset *token.FileSet, f *ast.File) []string {
	var bad []string
	for _, d := range f.Decls {
		fn, ok := d.(*ast.FuncDecl)
		if !ok || fn.Body == nil {
			continue
		}
		bodies := []*ast.BlockStmt{fn.Body}
		ast.Inspect(fn.Body, func(n ast.Node) bool {
			if lit, ok := n.(*ast.FuncLit); ok {
				bodies = append(bodies, lit.Body)
			}
			return true
		})
		for _, b := range bodies {
			sc := lockScanner{fset: fset, held: map[string]bool{}}
			sc.scanBlock(b.List)
			bad = append(bad, sc.violations...)
		}
	}
	return bad
}

// lockScanner walks statements in order and tracks which mutexes are held. Changes within a branch
// do not affect the code after it.
type lockScanner struct {
	fset       *token.FileSet
	held       map[string]bool
	violations []string
}

func (sc *lockScanner) scanBlock(list []ast.Stmt) {
	for _, s := range list {
		sc.scanStmt(s)
	}
}

func (sc *lockScanner) scanBranch(list []ast.Stmt) {
	saved := map[string]bool{}
	for k := range sc.held {
		saved[k] = true
	}
	sc.scanBlock(list)
	sc.held = saved
}

func (sc *lockScanner) scanStmt(s ast.Stmt) {
	switch s := s.(type) {
	case *ast.ExprStmt:
		if name, op := parseLockCall(s.X); op != "" {
			if op == "Lock" || op == "RLock" {
				sc.held[name] = true
			} else {
				delete(sc.held, name)
			}
			return
		}
		sc.reportWaits(s)
	case *ast.DeferStmt, *ast.GoStmt: // runs later, or in another goroutine
	case *ast.BlockStmt:
		sc.scanBranch(s.List)
	case *ast.IfStmt:
		sc.reportWaits(s.Init)
		sc.reportWaits(s.Cond)
		sc.scanBranch(s.Body.List)
		if s.Else != nil {
			sc.scanBranch([]ast.Stmt{s.Else})
		}
	case *ast.ForStmt:
		sc.reportWaits(s.Cond)
		sc.scanBranch(s.Body.List)
	case *ast.RangeStmt:
		sc.reportWaits(s.X)
		sc.scanBranch(s.Body.List)
	case *ast.SwitchStmt:
		sc.scanClauses(s.Body)
	case *ast.TypeSwitchStmt:
		sc.scanClauses(s.Body)
	case *ast.SelectStmt:
		sc.scanSelect(s)
	default:
		sc.reportWaits(s)
	}
}

func (sc *lockScanner) scanClauses(b *ast.BlockStmt) {
	for _, cl := range b.List {
		sc.scanBranch(cl.(*ast.CaseClause).Body)
	}
}

func (sc *lockScanner) scanSelect(s *ast.SelectStmt) {
	hasDefault := false
	for _, cl := range s.Body.List {
		hasDefault = hasDefault || cl.(*ast.CommClause).Comm == nil
		sc.scanBranch(cl.(*ast.CommClause).Body)
	}
	if !hasDefault {
		sc.report(s, "select")
	}
}

// reportWaits reports the blocking operations within n. It skips function literals, which run only
// when they are called.
func (sc *lockScanner) reportWaits(n ast.Node) {
	if n == nil || len(sc.held) == 0 {
		return
	}
	ast.Inspect(n, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case *ast.SendStmt:
			sc.report(n, "channel send")
		case *ast.UnaryExpr:
			if n.Op == token.ARROW {
				sc.report(n, "channel receive")
			}
		case *ast.CallExpr:
			if sel, ok := n.Fun.(*ast.SelectorExpr); ok && blockingCalls[sel.Sel.Name] {
				sc.report(n, sel.Sel.Name)
			}
		}
		return true
	})
}

func (sc *lockScanner) report(n ast.Node, operation string) {
	if len(sc.held) > 0 {
		sc.violations = append(sc.violations, fmt.Sprintf("%s: %s while a mutex is held", sc.fset.Position(n.Pos()), operation))
	}
}

func parseLockCall(e ast.Expr) (name, op string) {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return "", ""
	}
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	switch sel.Sel.Name {
	case "Lock", "RLock", "Unlock", "RUnlock":
		return fmt.Sprint(exprName(sel.X)), sel.Sel.Name
	}
	return "", ""
}

func exprName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return exprName(e.X) + "." + e.Sel.Name
	}
	return "?"
}

func TestNoLockIsHeldAcrossAWait(t *testing.T) {
	fset := token.NewFileSet()
	files := 0
	for _, dir := range bubbleDirs {
		err := filepath.WalkDir(filepath.Join("..", "..", filepath.FromSlash(dir)), func(p string, d fs.DirEntry, err error) error {
			rel := filepath.ToSlash(strings.TrimPrefix(p, filepath.Join("..", "..")+string(filepath.Separator)))
			if err != nil || d.IsDir() || !strings.HasSuffix(p, ".go") || strings.HasSuffix(p, "_test.go") || exemptFiles[rel] || strings.HasPrefix(rel, "harness/env/docker/") {
				return err
			}
			f, err := parser.ParseFile(fset, p, nil, 0)
			if err != nil {
				return err
			}
			files++
			for _, b := range findWaitsUnderLock(fset, f) {
				t.Error(b)
			}
			return nil
		})
		require.NoError(t, err)
	}
	require.Greater(t, files, 40, "suspiciously few files were scanned")
}

func TestLockRuleCanFail(t *testing.T) {
	src := `package p
func a() { mu.Lock(); defer mu.Unlock(); <-ch }
func b() { x.mu.Lock(); f.Sync(); x.mu.Unlock() }
func c() { mu.Lock(); mu.Unlock(); <-ch }
func d() { mu.Lock(); go func() { <-ch }(); mu.Unlock() }
func e() { mu.RLock(); select { case <-ch: }; mu.RUnlock() }
func f() { mu.Lock(); select { case <-ch: default: }; mu.Unlock() }
func g() { mu.Lock(); if x { mu.Unlock(); time.Sleep(1); return }; time.Sleep(1); mu.Unlock() }
`
	fset := token.NewFileSet()
	f, err := parser.ParseFile(fset, "p.go", src, 0)
	require.NoError(t, err)
	require.Len(t, findWaitsUnderLock(fset, f), 4, "a, b, e and the second sleep of g")
}
