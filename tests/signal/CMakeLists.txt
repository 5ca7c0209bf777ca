# The blocks of series and sound, judged by onnxruntime and kaldi-native-fbank.
tideline_python_test(signal_cli_test signal_test.py)
