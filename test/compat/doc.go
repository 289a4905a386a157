// Package compat runs clients of the CMQ API against real processes of cmq, a single node and a cluster of three,
// over HTTP, HTTPS and the TCP protocol:
//
//   - cmq-sdk and tencentcloud-sdk-nodejs of npm, as published, on Node.js (folder npm);
//   - Tencent's Go SDK for API 3.0, with every call about CMQ;
//   - the client for Node.js that the manual shows, curl and openssl;
//   - the signing code of Tencent's Go SDK for API 3.0, which can also make signatures of API 2.0;
//   - requests in the shape that the official Python, Java, PHP, C++ and Go clients send, written anew from the
//     description of what they do;
//   - the TCP protocol with the habits of the official Java client: it asks for a route, logs in when it must, has many
//     polls open on one connection, repeats what was not answered;
//   - and every documented error of the API that can be provoked from outside.
//
// It holds only tests, which have the build tag integration. They build the binary themselves, and need node, npm, curl and openssl.
// They mostly wait, so run them with -parallel 8.
package compat
