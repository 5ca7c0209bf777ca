# Speech and language models.
tideline_python_test(speech_language_test small_test.py)
