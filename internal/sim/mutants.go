package sim

import "github.com/opencmq/cmq/internal/base/mutant"

// Mutant is a deliberate bug that the simulator must find. In binaries built with the tag "mutants", the environment variable
// CMQ_MUTANT enables one mutant for the whole process.
type Mutant struct {
	Name     string
	Sentence string // describes the bug
	Sites    bool   // only a run with two sites can find it
	Erase    bool   // only a run with a deadline for deleted data can find it
}

// MutantVariable is the environment variable that names the mutant of a process.
const MutantVariable = "CMQ_MUTANT"

// Mutants lists the mutants that a simulation can find.
func Mutants() []Mutant {
	var list []Mutant
	for _, name := range mutant.Names() {
		id := mutant.Parse(name)
		if _, test := id.Test(); test == "" {
			erase := id == mutant.ErasureSkipsActiveSegment || id == mutant.ErasureSkipsDenseFiles
			list = append(list, Mutant{Name: name, Sentence: id.Description(), Sites: id.NeedsSites(), Erase: erase})
		}
	}
	return list
}
