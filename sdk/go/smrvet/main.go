// Smrvet reports code that handlers and migrations reach, and that differs between replicas.
//
//	go tool smrvet [PACKAGE...]
//	go vet -vettool="$(go tool -n smrvet)" ./...
//
// The first form runs the second, by default on ./... . The package determinism has the rules.
package main

import (
	"errors"
	"log"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/tools/go/analysis/unitchecker"

	"github.com/smrcloud/smrcloud/sdk/go/determinism"
)

func main() {
	arguments := os.Args[1:]
	if len(arguments) == 0 {
		arguments = []string{"./..."}
	}
	// go vet asks its tool for a version and for flags, and then gives it a file for each package.
	last := arguments[len(arguments)-1]
	if last == "-V=full" || last == "-flags" || strings.HasSuffix(last, ".cfg") {
		unitchecker.Main(determinism.Analyzer)
	}
	log.SetFlags(0)
	err := vet(arguments)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		os.Exit(exit.ExitCode())
	} else if err != nil {
		log.Fatalf("smrvet cannot run go vet: %v", err)
	}
}

func vet(arguments []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	command := exec.Command("go", append([]string{"vet", "-vettool=" + self}, arguments...)...)
	command.Stdout, command.Stderr = os.Stdout, os.Stderr
	return command.Run()
}
