package determinism

import (
	"go/ast"
	"go/token"
	"go/types"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/ast/inspector"
	"golang.org/x/tools/go/types/typeutil"
)

// syntax is an index of the files of a package, without its tests.
type syntax struct {
	*types.Info
	fset     *token.FileSet
	root     inspector.Cursor
	mentions map[types.Object][]inspector.Cursor
	bodies   map[types.Object]*ast.BlockStmt
	accepted map[line]bool
	// logged has the answers so far on which functions only log, and which variables are only logged.
	logged map[types.Object]bool
}

type line struct {
	file   string
	number int
}

func newSyntax(pass *analysis.Pass) *syntax {
	s := &syntax{
		Info:     pass.TypesInfo,
		fset:     pass.Fset,
		mentions: map[types.Object][]inspector.Cursor{},
		bodies:   map[types.Object]*ast.BlockStmt{},
		accepted: map[line]bool{},
		logged:   map[types.Object]bool{},
	}
	var files []*ast.File
	for _, file := range pass.Files {
		if !strings.HasSuffix(s.lineOf(file.Pos()).file, "_test.go") {
			files = append(files, file)
			s.noteAccepted(file)
		}
	}
	s.root = inspector.New(files).Root()
	for at := range s.root.Preorder((*ast.Ident)(nil), (*ast.FuncDecl)(nil)) {
		if function, ok := at.Node().(*ast.FuncDecl); ok {
			s.bodies[s.Defs[function.Name]] = function.Body
		} else if variable, ok := s.Uses[at.Node().(*ast.Ident)].(*types.Var); ok {
			s.mentions[variable] = append(s.mentions[variable], at)
		}
	}
	return s
}

func (s *syntax) noteAccepted(file *ast.File) {
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if !strings.HasPrefix(comment.Text, "//smrvet:ignore") {
				continue
			}
			own := s.lineOf(comment.Pos())
			accepted := line{own.file, s.lineOf(group.End()).number + 1}
			for node := range ast.Preorder(file) {
				if node.Pos() < group.Pos() && s.lineOf(node.Pos()) == own {
					accepted = own
				}
			}
			s.accepted[accepted] = true
		}
	}
}

func (s *syntax) lineOf(pos token.Pos) line {
	position := s.fset.Position(pos)
	return line{position.Filename, position.Line}
}

// callee is nil unless the node calls something with a name.
func (s *syntax) callee(node ast.Node) types.Object {
	if call, ok := node.(*ast.CallExpr); ok {
		return typeutil.Callee(s.Info, call)
	}
	return nil
}

// named returns the variable or field that an expression such as x, y.x or x[i] stands for, or nil.
func (s *syntax) named(expression ast.Expr) types.Object {
	switch expression := ast.Unparen(expression).(type) {
	case *ast.Ident:
		return s.ObjectOf(expression)
	case *ast.SelectorExpr:
		return s.ObjectOf(expression.Sel)
	case *ast.IndexExpr:
		return s.named(expression.X)
	}
	return nil
}

func contains(node ast.Node, pos token.Pos) bool { return node.Pos() <= pos && pos < node.End() }

func all[T any](items []T, holds func(T) bool) bool {
	for _, item := range items {
		if !holds(item) {
			return false
		}
	}
	return true
}
