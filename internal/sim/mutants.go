package sim

// Mutant is a deliberate bug that the simulator must find. The bugs are patches in test/mutants. In a binary that is built with them,
// MutantVariable enables one for the whole process.
type Mutant struct {
	Name     string
	Sentence string // describes the bug
	Sites    bool   // only a run with two sites can find it
	Erase    bool   // only a run with a deadline for deleted data can find it
	Seed     uint64 // the seed to try first, because it has found the bug before; 0: none
}

// MutantVariable is the environment variable that names the mutant of a process.
const MutantVariable = "CMQ_MUTANT"

// Mutants lists the mutants in this binary that a simulation can find. The build that applies the patches also inserts their list here.
func Mutants() []Mutant {
	return nil
}
