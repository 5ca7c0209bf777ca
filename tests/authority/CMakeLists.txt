foreach(subject IN ITEMS Commands Joining Renewal)
  string(TOLOWER ${subject} name)
  tideline_python_test(authority_${name}_test authority_test.py ARGUMENTS ${subject})
endforeach()
