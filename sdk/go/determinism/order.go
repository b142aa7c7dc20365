package determinism

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ast/inspector"
)

// loop decides whether a range over a map has the same effect in each order. It knows the usual forms: sums,
// extremes, searches with a constant answer, writes under the key, and slices that are sorted afterwards.
type loop struct {
	*syntax
	statement *ast.RangeStmt
	// changed has the outer variables that the body changes, each with its one way of changing.
	changed map[types.Object]string
	// inputs are the other expressions of the body. They must not see a change of an earlier round.
	inputs []ast.Expr
	// exits has the different ways in which the body leaves the loop.
	exits map[string]bool
	// aliases has the variables of the body that refer to a value which other rounds may also reach.
	aliases []types.Object
}

// Ways of changing a variable. An operator or the text of a constant is one, too.
const (
	byKey      = "key"
	byConstant = "constant "
)

func (s *syntax) loopIgnoresOrder(statement *ast.RangeStmt) bool {
	if statement.Key == nil {
		return true
	}
	l := &loop{syntax: s, statement: statement, changed: map[types.Object]string{}, exits: map[string]bool{}}
	if statement.Tok != token.DEFINE || !l.allows(statement.Body) || len(l.exits) > 1 {
		return false
	}
	for _, way := range l.changed {
		// The rounds before an exit differ, so only a flag may be set.
		if len(l.exits) > 0 && way != byConstant+"true" && way != byConstant+"false" {
			return false
		}
	}
	return all(l.inputs, l.isIndependent)
}

// callerIgnoresOrder decides on a call such as maps.Keys(m), given the name of its function.
func (s *syntax) callerIgnoresOrder(name inspector.Cursor) bool {
	user := name.Parent().Parent().Parent()
	for isAmong(s.callee(user.Node()), "slices", "Collect AppendSeq") {
		user = user.Parent()
	}
	switch node := user.Node().(type) {
	case *ast.RangeStmt:
		// The index of a slice, or a value in the place of the key, does not identify an entry.
		keyed := *node
		if callee := s.callee(node.X); !isAmong(callee, "maps", "Keys All") && node.Key != nil {
			keyed.Key = ast.NewIdent("_")
		}
		return s.loopIgnoresOrder(&keyed)
	case *ast.AssignStmt:
		return len(node.Lhs) == 1 && s.isSortedAfter(s.named(node.Lhs[0]), node)
	}
	return isAmong(s.callee(user.Node()), "maps", "Collect Insert") ||
		isAmong(s.callee(user.Node()), "slices", "Sorted SortedFunc SortedStableFunc Contains ContainsFunc Min Max")
}

// isSortedAfter reports whether the first use of a slice after a statement, other than its length, sorts it.
func (s *syntax) isSortedAfter(slice types.Object, statement ast.Node) bool {
	for _, mention := range s.mentions[slice] {
		if mention.Node().Pos() < statement.End() || s.builtin(mention.Parent().Node()) == "len" {
			continue
		}
		for outer := range mention.Enclosing((*ast.CallExpr)(nil)) {
			if s.sorts(outer.Node()) {
				return true
			}
		}
		if !s.isAppendedTo(slice, mention) {
			break
		}
	}
	return false
}

func (s *syntax) isAppendedTo(slice types.Object, mention inspector.Cursor) bool {
	for outer := range mention.Enclosing((*ast.AssignStmt)(nil)) {
		assignment := outer.Node().(*ast.AssignStmt)
		if s.named(assignment.Lhs[0]) == slice && s.builtin(assignment.Rhs[0]) == "append" {
			return true
		}
	}
	return false
}

func (s *syntax) sorts(node ast.Node) bool {
	return isAmong(s.callee(node), "sort", "Strings Ints Float64s Slice SliceStable Sort Stable") ||
		isAmong(s.callee(node), "slices", "Sort SortFunc SortStableFunc")
}

func (s *syntax) builtin(node ast.Node) string {
	if builtin, ok := s.callee(node).(*types.Builtin); ok {
		return builtin.Name()
	}
	return ""
}

func (l *loop) allows(statement ast.Stmt) bool {
	if statement == nil || l.onlyLogs(statement) {
		return true
	}
	switch node := statement.(type) {
	case *ast.BlockStmt:
		return all(node.List, l.allows)
	case *ast.IfStmt:
		return l.keepsExtreme(node) ||
			l.allows(node.Init) && l.reads(node.Cond) && l.allows(node.Body) && l.allows(node.Else)
	case *ast.SwitchStmt:
		return l.allows(node.Init) && l.reads(node.Tag) && l.allows(node.Body)
	case *ast.CaseClause:
		return l.reads(node.List...) && all(node.Body, l.allows)
	case *ast.RangeStmt:
		return l.reads(node.X) && l.allows(node.Body)
	case *ast.ForStmt:
		return l.allows(node.Init) && l.reads(node.Cond) && l.allows(node.Post) && l.allows(node.Body)
	case *ast.DeclStmt:
		return all(node.Decl.(*ast.GenDecl).Specs, func(spec ast.Spec) bool {
			value, ok := spec.(*ast.ValueSpec)
			return !ok || l.reads(value.Values...)
		})
	case *ast.IncDecStmt:
		return l.changes(node.X, "+")
	case *ast.AssignStmt:
		return l.allowsAssignment(node)
	case *ast.ExprStmt:
		call, ok := node.X.(*ast.CallExpr)
		return ok && l.allowsCall(call)
	case *ast.BranchStmt:
		if node.Label != nil || node.Tok == token.BREAK && l.isLeftBy(node) {
			l.exits[node.Tok.String()+node.Label.String()] = true
		}
		return true
	case *ast.ReturnStmt:
		l.exits[types.ExprString(&ast.CallExpr{Fun: ast.NewIdent("return"), Args: node.Results})] = true
		return l.reads(node.Results...) && all(node.Results, l.isConstant)
	}
	return false
}

// isLeftBy is false for the break of an inner loop or switch.
func (l *loop) isLeftBy(branch *ast.BranchStmt) bool {
	for node := range ast.Preorder(l.statement.Body) {
		switch node.(type) {
		case *ast.ForStmt, *ast.RangeStmt, *ast.SwitchStmt:
			if contains(node, branch.Pos()) {
				return false
			}
		}
	}
	return true
}

func (l *loop) noteAliases(node *ast.AssignStmt) {
	for i, value := range node.Rhs {
		name, isName := node.Lhs[i].(*ast.Ident)
		t := l.TypeOf(node.Lhs[i])
		_, isVariable := l.named(value).(*types.Var)
		refers := is[*types.Pointer](t) || is[*types.Map](t) || is[*types.Slice](t)
		if isName && isVariable && refers && !l.ownsParts(value) {
			l.aliases = append(l.aliases, l.ObjectOf(name))
		}
	}
}

func (l *loop) allowsCall(call *ast.CallExpr) bool {
	if l.builtin(call) == "delete" {
		return l.changes(&ast.IndexExpr{X: call.Args[0], Index: call.Args[1]}, "delete")
	}
	return l.sorts(call) && l.belongsToRound(call.Args[0])
}

func (l *loop) allowsAssignment(node *ast.AssignStmt) bool {
	target, value := node.Lhs[0], node.Rhs[0]
	if all(node.Lhs, l.belongsToRound) {
		l.noteAliases(node)
		return all(node.Lhs, func(target ast.Expr) bool { return l.changes(target, byKey) }) && l.reads(node.Rhs...)
	}
	if len(node.Lhs) > 1 {
		return false
	}
	if node.Tok != token.ASSIGN {
		return l.accumulates(target, node.Tok.String()[:len(node.Tok.String())-1], value)
	}
	if operation, ok := value.(*ast.BinaryExpr); ok && equal(operation.X, target) {
		return l.accumulates(target, operation.Op.String(), operation.Y)
	}
	if name := l.builtin(value); name == "min" || name == "max" || name == "append" {
		arguments := value.(*ast.CallExpr).Args
		others := slices.DeleteFunc(slices.Clone(arguments), func(e ast.Expr) bool { return equal(e, target) })
		return len(others) < len(arguments) && l.reads(others...) && l.changes(target, name) &&
			(name != "append" || l.isSortedAfter(l.named(target), l.statement))
	}
	return l.isConstant(value) && l.reads(value) && l.changes(target, byConstant+types.ExprString(value))
}

// accumulates is false for floats, whose sum is rounded differently in each order.
func (l *loop) accumulates(target ast.Expr, operator string, operand ast.Expr) bool {
	if operator == "-" {
		operator = "+"
	}
	basic, ok := l.TypeOf(target).Underlying().(*types.Basic)
	return ok && basic.Info()&(types.IsInteger|types.IsBoolean) != 0 &&
		slices.Contains([]string{"+", "*", "|", "&", "^", "||", "&&"}, operator) &&
		l.reads(operand) && l.changes(target, operator)
}

// keepsExtreme recognises: if value > best { best = value }.
func (l *loop) keepsExtreme(node *ast.IfStmt) bool {
	test, ok := node.Cond.(*ast.BinaryExpr)
	if !ok || node.Init != nil || node.Else != nil || len(node.Body.List) != 1 ||
		!slices.Contains([]token.Token{token.LSS, token.LEQ, token.GTR, token.GEQ}, test.Op) {
		return false
	}
	keep, ok := node.Body.List[0].(*ast.AssignStmt)
	if !ok || keep.Tok != token.ASSIGN || len(keep.Lhs) != 1 {
		return false
	}
	best, value := keep.Lhs[0], keep.Rhs[0]
	return (equal(test.X, best) && equal(test.Y, value) || equal(test.X, value) && equal(test.Y, best)) &&
		l.reads(value) && l.changes(best, types.ExprString(test))
}

func (l *loop) reads(expressions ...ast.Expr) bool {
	l.inputs = append(l.inputs, expressions...)
	return true
}

func (l *loop) changes(target ast.Expr, way string) bool {
	variable := l.named(target)
	if l.belongsToRound(target) {
		if way = byKey; variable == nil || contains(l.statement, variable.Pos()) {
			return true
		}
	} else if index, ok := target.(*ast.IndexExpr); ok {
		l.reads(index.Index)
	}
	earlier, isChanged := l.changed[variable]
	l.changed[variable] = way
	return variable != nil && (!isChanged || earlier == way)
}

// belongsToRound reports whether an expression is part of a variable of the loop, or of an entry under its key.
func (l *loop) belongsToRound(expression ast.Expr) bool {
	switch node := ast.Unparen(expression).(type) {
	case *ast.Ident:
		return l.ObjectOf(node) == nil || contains(l.statement, l.ObjectOf(node).Pos())
	case *ast.SelectorExpr:
		return l.ownsParts(node.X)
	case *ast.StarExpr:
		return l.ownsParts(node.X)
	case *ast.IndexExpr:
		return equal(node.Index, l.statement.Key) || l.ownsParts(node.X)
	}
	return false
}

func (l *loop) ownsParts(expression ast.Expr) bool {
	name, isName := ast.Unparen(expression).(*ast.Ident)
	return l.belongsToRound(expression) && !(isName && slices.Contains(l.aliases, l.ObjectOf(name)))
}

func (l *loop) isConstant(expression ast.Expr) bool {
	for node := range ast.Preorder(expression) {
		if name, ok := node.(*ast.Ident); ok && l.belongsToRound(name) {
			return false
		}
	}
	return true
}

// isIndependent is false for an operation with the context: even reads take locks in their order.
func (l *loop) isIndependent(input ast.Expr) bool {
	if input == nil {
		return true
	}
	isIndependent := true
	ast.Inspect(input, func(node ast.Node) bool {
		expression, ok := node.(ast.Expr)
		if !ok {
			return true
		}
		if isAmong(l.callee(node), sdk, "Context.Now Context.Decided Context.Caller") {
			return false
		}
		way, isChanged := l.changed[l.named(expression)]
		if way == byKey && l.belongsToRound(expression) {
			return false
		}
		if isChanged || isContext(l.TypeOf(expression)) || l.mayChangeOuter(expression) {
			isIndependent = false
		}
		return true
	})
	return isIndependent
}

// mayChangeOuter recognises a call that writes to a buffer or hash, or that has the address of a variable.
func (l *loop) mayChangeOuter(expression ast.Expr) bool {
	if address, ok := expression.(*ast.UnaryExpr); ok && address.Op == token.AND {
		return l.named(address.X) != nil && !l.belongsToRound(address.X)
	}
	variable, ok := l.named(expression).(*types.Var)
	if !ok || l.belongsToRound(expression) {
		return false
	}
	return slices.ContainsFunc([]string{"Write", "Encode"}, func(name string) bool {
		method, _, _ := types.LookupFieldOrMethod(variable.Type(), true, nil, name)
		return method != nil
	})
}

func equal(a, b ast.Expr) bool { return types.ExprString(a) == types.ExprString(b) }
