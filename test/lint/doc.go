// Package lint checks the project's own rules for its sources and pages: the layers of imports, the use of real time,
// the tiers of tests, the layout, the style and the links. Its tests read the files, and neither build nor run the
// product.
package lint
