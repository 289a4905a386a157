// Package browser tests the web console in a real browser, Chromium. Each test starts its own cmq dev. The package is a separate
// module, so that the server does not depend on the browser driver. The tests fail if Chromium is not installed.
//
// make browser runs the main tests, and is a part of make ci. make soak NAME=browser also runs the long tests, which have the
// build tag soak.
//
// CMQ_BINARY names a cmq that is already built. With CMQ_SHOTS=DIRECTORY the tests save screenshots of the pages there for review:
// at desktop and phone width, in the light and the dark theme.
//
// To replace the screenshot of the README, docs/console.png, install fonts-noto-cjk, and run this in the root of the
// repository:
//
//	go test -C test/browser -run TestReadmeScreenshot . -update
package browser
