// Command vet runs the analyzers of go vet on source files, without compiling them first. See tools/lint.sh.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
