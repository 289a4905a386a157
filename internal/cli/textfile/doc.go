// Package textfile reads text that users export from spreadsheets and databases. It converts the text to UTF-8, and
// refuses input that is not text.
package textfile
