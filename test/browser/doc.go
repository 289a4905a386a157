// Package browser uses the web console as people do: in a real browser, Chromium, against a cmq dev for each journey. It has a module of its own, so that
// the server does not get what drives the browser. Install Chromium, then run make soak NAME=browser.
//
// CMQ_BINARY names a cmq that is built already. With CMQ_SHOTS=DIRECTORY they leave pictures of the pages there: wide and as a phone shows them,
// light and dark, to be looked at.
package browser
