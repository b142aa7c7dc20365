package determinism

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/token"
	"maps"
	"slices"
)

// graph is the fact about a package and all that it imports. Its nodes are functions, variables and the
// methods of interfaces, by name.
type graph struct {
	// Own has the packages of the application.
	Own   map[string]bool
	Roots map[string]bool
	Uses  map[string][]use
	// Sources has the nodes of other modules that reach the clock or random numbers.
	Sources map[string]problem
	// Reported has the places of the findings so far.
	Reported map[string]bool
}

// use is a reference to another node, or a problem.
type use struct {
	Target  string  `json:",omitzero"`
	Problem problem `json:",omitzero"`
	Place   string  `json:",omitzero"`
	// pos is set only in the package under analysis.
	pos token.Pos
}

type finding struct {
	pos  token.Pos
	text string
}

func newGraph() *graph {
	return &graph{map[string]bool{}, map[string]bool{}, map[string][]use{}, map[string]problem{}, map[string]bool{}}
}

func (*graph) AFact() {}

// GobEncode sorts the maps, because the cache of go vet needs equal bytes for equal facts.
func (g *graph) GobEncode() ([]byte, error) { return json.Marshal(g) }

func (g *graph) GobDecode(encoded []byte) error { return json.Unmarshal(encoded, g) }

func (g *graph) add(node string, used use) {
	if !slices.Contains(g.Uses[node], used) {
		g.Uses[node] = append(g.Uses[node], used)
	}
}

func (g *graph) merge(imported *graph) {
	maps.Copy(g.Own, imported.Own)
	maps.Copy(g.Roots, imported.Roots)
	maps.Copy(g.Sources, imported.Sources)
	maps.Copy(g.Reported, imported.Reported)
	for node, uses := range imported.Uses {
		for _, used := range uses {
			used.pos = token.NoPos
			g.add(node, used)
		}
	}
}

// summarize reduces the nodes of a library to its sources.
func (g *graph) summarize() {
	nodes := slices.Sorted(maps.Keys(g.Uses))
	for before := -1; before != len(g.Sources); {
		before = len(g.Sources)
		for _, node := range nodes {
			for _, used := range g.Uses[node] {
				found := cmp.Or(used.Problem, g.Sources[used.Target])
				if found.Advice.countsInLibraries() {
					g.Sources[node] = found
					break
				}
			}
		}
	}
	clear(g.Uses)
	clear(g.Roots)
}

// newFindings returns the problems that the roots reach, and that no imported package has reported. A problem
// in another package gets the position at which the way to it leaves this one.
func (g *graph) newFindings() (findings []finding) {
	var queue []use
	for _, root := range slices.Sorted(maps.Keys(g.Roots)) {
		queue = append(queue, use{Target: root})
	}
	for seen := maps.Clone(g.Roots); len(queue) > 0; queue = queue[1:] {
		for _, used := range g.Uses[queue[0].Target] {
			pos := cmp.Or(used.pos, queue[0].pos)
			if used.Target == "" && !g.Reported[used.Place] {
				g.Reported[used.Place] = true
				findings = append(findings, finding{pos, used.describe()})
			} else if used.Target != "" && !seen[used.Target] {
				seen[used.Target] = true
				queue = append(queue, use{Target: used.Target, pos: pos})
			}
		}
	}
	slices.SortStableFunc(findings, func(a, b finding) int { return cmp.Compare(a.pos, b.pos) })
	return findings
}

func (u use) describe() string {
	subject := u.Problem.Subject
	if !u.pos.IsValid() {
		subject += " at " + u.Place
	}
	return fmt.Sprintf("%s differs between replicas; %s", subject, u.Problem.Advice)
}
