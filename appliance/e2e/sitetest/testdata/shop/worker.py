import time

import shop

while True:
    shop.query(f"INSERT INTO beats VALUES ({shop.VERSION}, now())")
    time.sleep(1)
