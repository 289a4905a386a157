#!/bin/sh
# Builds the native part of aws-lambda-ric from the package's own sources. Its install script does the same, but first builds curl, which
# takes minutes, and downloads the headers of Node.js. $1 is a conda environment with Node.js and libcurl.
set -eu
cd -P node_modules/aws-lambda-ric
if [ -d src/native ]; then # version 4
	source=src/native/rapid-client.cc target=rapid-client.node strip=0
else
	source=src/rapid-client.cc target=dist/rapid-client.node strip=1
fi
[ ! -f $target ] || exit 0
tar --extract --no-same-owner --warning=no-unknown-keyword --strip-components $strip --directory deps --file deps/aws-lambda-cpp*.tar.*
sed 's/@PROJECT_VERSION[A-Z_]*@/0/' deps/src/version.cpp.in >deps/src/version.cpp
g++ -std=c++20 -shared -fPIC -DAWS_LAMBDA_LOG=0 -DNODE_GYP_MODULE_NAME=rapid_client -o $target \
	-I deps/include -I ../node-addon-api -I "$1/include/node" -I "$1/include" \
	$source deps/src/runtime.cpp deps/src/logging.cpp deps/src/version.cpp -L "$1/lib" -Wl,-rpath,"$1/lib" -lcurl
