package console

import (
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// maxFavourites limits the favourite queues in the menu. The browser stores them in a cookie.
const maxFavourites = 10

// Periods separate the names in the cookie, so the period in the name of a FIFO queue is stored as a tilde.
var (
	toFavouritesCookie   = strings.NewReplacer(" ", ".", ".", "~")
	fromFavouritesCookie = strings.NewReplacer(".", " ", "~", ".")
)

func (v *pageRequest) favourites() []string {
	names := strings.Fields(fromFavouritesCookie.Replace(v.readCookie(favouritesCookie)))
	names = slices.DeleteFunc(names, func(name string) bool { return !api.ValidQueueName(name) })
	return names[:min(len(names), maxFavourites)]
}

func (v *pageRequest) favouritesExcept(names ...string) []string {
	return slices.DeleteFunc(v.favourites(), func(name string) bool { return slices.Contains(names, name) })
}

func (v *pageRequest) setFavourites(names []string) {
	v.Favourites = names[:min(len(names), maxFavourites)]
	v.setCookie(favouritesCookie, toFavouritesCookie.Replace(strings.Join(v.Favourites, " ")), 365*24*time.Hour)
}

// Favours reports whether a queue is a favourite.
func (v *pageRequest) Favours(name string) bool { return slices.Contains(v.Favourites, name) }

// toggleFavourite adds a queue to the favourites or removes it.
func (v *pageRequest) toggleFavourite(q *queueHead) error {
	names := v.favouritesExcept(q.Name)
	if !v.Favours(q.Name) {
		names = slices.Insert(names, 0, q.Name)
	}
	v.setFavourites(names)
	v.redirect(v.formValue("next"))
	return nil
}
