package smrtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Build compiles a main package, such as ".", and returns the path of the program for [Start].
func Build(t testing.TB, pkg string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "application")
	if output, err := exec.Command("go", "build", "-o", program, pkg).CombinedOutput(); err != nil {
		t.Fatalf("cannot build %s: %v\n%s", pkg, err, output)
	}
	dependOn(t, pkg)
	return program
}

// Vet fails the test if handlers in the packages, such as "./...", reach code that differs between replicas.
// It needs the line `tool github.com/smrcloud/smrcloud/sdk/go/smrvet` in go.mod.
func Vet(t testing.TB, packages ...string) {
	t.Helper()
	vet := exec.Command("go", append([]string{"tool", "smrvet"}, packages...)...)
	if output, err := vet.CombinedOutput(); err != nil {
		t.Fatalf("go tool smrvet: %v\n%s", err, output)
	}
	dependOn(t, packages...)
}

// dependOn opens the folders of the packages and of their imports. go test caches a result until a folder or
// file changes that the test has opened. Its own executable lacks main, so a changed handler does not change it.
func dependOn(t testing.TB, packages ...string) {
	t.Helper()
	list := append([]string{"list", "-deps", "-f", "{{if and .Module .Module.Main}}{{.Dir}}{{end}}"}, packages...)
	folders, err := exec.Command("go", list...).Output()
	if err != nil {
		t.Fatalf("cannot list the imports of %v: %v", packages, err)
	}
	for folder := range strings.Lines(string(folders)) {
		opened, err := os.Open(strings.TrimSuffix(folder, "\n"))
		if err != nil {
			t.Fatal(err)
		}
		opened.Close()
	}
}
