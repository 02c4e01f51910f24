#!/bin/sh
cat "$PT__installdir/shop/files/site/index.txt" "$PT__installdir/shop/files/site/css/main.txt"
