package determinism

import (
	"go/ast"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ast/inspector"
)

// loggers are the packages for logs, metrics and traces. Their input reaches neither replies nor the state.
var loggers = []string{
	"log", "expvar", "runtime/trace", "go.uber.org/zap", "github.com/rs/zerolog", "github.com/sirupsen/logrus",
	"github.com/go-logr", "k8s.io/klog", "github.com/golang/glog", "github.com/prometheus", "go.opentelemetry.io",
	"github.com/getsentry/sentry-go",
}

func isLogger(path string) bool {
	return slices.ContainsFunc(loggers, func(logger string) bool { return isWithin(path, logger) })
}

// onlyLogs reports whether a statement or call has no other effect than a log's.
func (s *syntax) onlyLogs(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.CallExpr:
		return s.callLogs(node)
	case *ast.ExprStmt:
		return s.onlyLogs(node.X)
	case *ast.DeferStmt:
		return s.onlyLogs(node.Call)
	case *ast.GoStmt:
		return s.onlyLogs(node.Call)
	case *ast.BlockStmt:
		return len(node.List) > 0 && all(node.List, func(inner ast.Stmt) bool { return s.onlyLogs(inner) })
	case *ast.IfStmt:
		return s.onlyLogs(node.Body) && s.onlyMeasures(node.Cond) &&
			(node.Init == nil || s.onlyMeasures(node.Init)) && (node.Else == nil || s.onlyLogs(node.Else))
	case *ast.AssignStmt:
		return s.onlyMeasures(node) && all(node.Lhs, s.isOnlyLogged)
	}
	return false
}

func (s *syntax) callLogs(call *ast.CallExpr) bool {
	if literal, ok := call.Fun.(*ast.FuncLit); ok {
		return s.onlyLogs(literal.Body)
	}
	switch callee := s.callee(call); {
	case callee == nil:
		return false
	case callee.Pkg() == nil:
		return callee.Name() == "print" || callee.Name() == "println"
	case isAmong(callee, "fmt", "Fprint Fprintf Fprintln"):
		return isAmong(s.named(call.Args[0]), "os", "Stderr Stdout")
	case s.bodies[callee] != nil:
		return s.once(callee, func() bool { return s.onlyLogs(s.bodies[callee]) })
	default:
		return isLogger(callee.Pkg().Path()) || isAmong(callee, "fmt", "Print Printf Println")
	}
}

// onlyMeasures reports whether a node calls nothing that could have an effect.
func (s *syntax) onlyMeasures(node ast.Node) bool {
	for inner := range ast.Preorder(node) {
		if callee := s.callee(inner); callee != nil && callee.Pkg() != nil {
			source, _ := knownSource(callee)
			isValue := source.Advice.countsInLibraries() && callee.Name() != "Read"
			if !isValue && callee.Pkg().Path() != "time" && !isAmong(callee, "fmt", "Sprint Sprintf") {
				return false
			}
		}
	}
	return true
}

func (s *syntax) isOnlyLogged(target ast.Expr) bool {
	name, _ := target.(*ast.Ident)
	variable, ok := s.ObjectOf(name).(*types.Var)
	return ok && variable.Kind() == types.LocalVar && s.once(variable, func() bool {
		return all(s.mentions[variable], func(mention inspector.Cursor) bool {
			for outer := range mention.Enclosing() {
				if s.onlyLogs(outer.Node()) {
					return true
				}
				if _, ok := outer.Node().(ast.Stmt); ok {
					break
				}
			}
			return false
		})
	})
}

// once answers a question that depends on itself with no.
func (s *syntax) once(object types.Object, decide func() bool) bool {
	if _, ok := s.logged[object]; !ok {
		s.logged[object] = false
		s.logged[object] = decide()
	}
	return s.logged[object]
}
