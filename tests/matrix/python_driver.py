"""The Python package as an entry point of options.py: python_driver.py MODEL KEYWORDS_AS_JSON IMAGE..."""
import json
import pathlib
import sys

import tideline

try:
    with tideline.InferenceSession(sys.argv[1], **json.loads(sys.argv[2])) as session:
        for image in sys.argv[3:]:
            session.predict(pathlib.Path(image).read_bytes())
except tideline.Error as error:
    print(error, file=sys.stderr)
    sys.exit(3)
