// Package inputs checks on whole nodes that every setting takes effect or is refused.
//
// The table has a row for each setting of package api, and a column for each kind of queue, topic and subscription.
// For each cell, the test creates one object with the setting and one without it, and runs the same workload on both.
// Unless the server refuses the setting, the workload must observe a difference. testdata/table.txt has the result, and
// -update rewrites it.
package inputs
