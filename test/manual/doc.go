// Package manual keeps the pages under docs true: it runs the examples of the API's pages and the commands of the guides against a real
// node and compares the answers, installs a cluster as its page says, and checks that the pages say all there is to say.
// The tests that run the cmq binary, a shell or Node.js have the build tag integration.
//
//	go test -tags integration ./test/manual -update
//
// writes the answers into the pages. Requests are written by hand: a block that begins with Action=, with one parameter in each line. The
// block of JSON behind it is the answer. Ids and times differ in every run; a request may name those of an earlier answer of the page, and
// stands for what the node really said there. Blocks of the language console have commands behind "$ ", and below each what it prints.
package manual
