Facter.add(:shop_shelf) { setcode { 'top' } }
