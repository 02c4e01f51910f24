class shop (String $directory) {
  file { "${directory}/applied":
    content => "${facts['shop_shelf']} ${file('shop/site/index.txt')}",
  }
}
