package app

import (
	"cmp"
	"fmt"
)

// IfRefused is for a value that a server of this release refuses, such as a number out of range or an unknown form of id. The
// command sends it anyway, because a later release may accept it. If the server refuses the request, the command ends with
// this text as a usage error.
func (a *App) IfRefused(format string, args ...any) {
	a.RefusalText = cmp.Or(a.RefusalText, fmt.Sprintf(format, args...))
}
