// Package determinism finds code that handlers and migrations reach, and that differs between replicas. The
// command smrvet runs it under go vet.
//
// Each function with a *smrcloud.Context is a root, and so are the functions of Application.Memory. From
// there the analysis follows calls, function values, variables, and the application's own interfaces. In other
// modules it looks only for the clock and for random numbers. Values that are only logged do not count.
//
// The comment "//smrvet:ignore REASON" accepts its line, or the next one if it stands alone.
package determinism

import (
	"cmp"
	"strings"

	"golang.org/x/tools/go/analysis"
)

const sdk = "github.com/smrcloud/smrcloud/sdk/go"

// Analyzer is the analysis, for drivers such as unitchecker.
var Analyzer = &analysis.Analyzer{
	Name:      "determinism",
	Doc:       "report code that SMRCloud handlers reach, and that differs between replicas",
	Run:       run,
	FactTypes: []analysis.Fact{new(graph)},
}

func run(pass *analysis.Pass) (any, error) {
	path := pass.Pkg.Path()
	isStandard := pass.Module == nil || pass.Module.Path == ""
	// Files that are named on the command line have no module either.
	if isStandard && path != "command-line-arguments" || !isStandard && pass.Module.Path == sdk || isLogger(path) {
		return nil, nil
	}
	known := newGraph()
	for _, imported := range pass.Pkg.Imports() {
		if fact := new(graph); pass.ImportPackageFact(imported, fact) {
			known.merge(fact)
		}
	}
	isLibrary := !isStandard && pass.Module.Version != ""
	if !isLibrary {
		known.Own[path] = true
	}
	scanPackage(pass, known)
	if isLibrary {
		known.summarize()
	} else {
		for _, found := range known.newFindings() {
			pass.Reportf(cmp.Or(found.pos, pass.Files[0].Package), "%s", found.text)
		}
	}
	pass.ExportPackageFact(known)
	return nil, nil
}

func isWithin(path, module string) bool { return path == module || strings.HasPrefix(path, module+"/") }
